package access

import (
	"context"

	"github.com/keepmq/keepmq/internal/base/nameset"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/mapping"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// A DeviceSet is all devices of an organisation, or some of them. The zero value is empty.
type DeviceSet struct {
	all   bool
	names nameset.Union
	every *mapping.Table // if set, it has all devices of this table, and no topics

	reused map[string]int64 // see Predates
}

// Has reports whether the set contains a device, named TYPE:ID, or a topic that belongs
// to no device. A set contains all of those topics or none.
func (s DeviceSet) Has(name string) bool { return s.all || s.names.Has(name) || s.every.IsDevice(name) }

// Receivable returns the devices whose events the actor may receive now. It returns an error if the actor lacks
// the permission altogether.
func (r *Guard) Receivable(ctx context.Context, a iam.Actor, org auth.OrgID) (DeviceSet, error) {
	ctx, h, err := r.Permit(ctx, a, org, rbac.EventReceive, rbac.SomeDevices)
	if err != nil {
		return DeviceSet{}, err
	}
	names, err := r.Members(ctx, org, h.Groups...)
	if err != nil {
		return DeviceSet{}, err
	}
	var o records.Org
	var reused map[string]int64
	err = r.core.View(ctx, func(tx *store.Tx) (err error) {
		o, err = records.ReadOrg(ctx, tx, org)
		if err != nil {
			return err
		}
		reused, err = reusedIDs(ctx, tx, org, h, names)
		return err
	})
	if err != nil {
		return DeviceSet{}, err
	}
	set := DeviceSet{all: !h.Limited, reused: reused, names: names}
	if !o.OwnTopics {
		return set, nil
	}
	// Topics without a device belong to no group, and carry commands as well as events.
	refusal := Unlimited(h)
	if refusal == nil {
		refusal = r.May(ctx, a, org, rbac.CommandReceive, rbac.WholeOrg)
	}
	if refusal == nil {
		return set, nil
	}
	topics, err := r.Topics(ctx, org)
	if err != nil {
		return DeviceSet{}, err
	}
	if !topics.HasDevices() {
		return DeviceSet{}, refusal
	}
	if set.all {
		set.all, set.every = false, topics
	}
	return set, nil
}

// AllowedForAll returns the permissions that the actor has now for the whole organisation, not only for some resource groups.
func (r *Guard) AllowedForAll(ctx context.Context, a iam.Actor, org auth.OrgID) (rbac.Set, error) {
	h, err := r.Holder(ctx, a, org)
	if err != nil {
		return 0, err
	}
	o, err := store.Read(iam.ForOrg(ctx, org), r.core, func(tx *store.Tx) (records.Org, error) {
		return records.ReadOrg(ctx, tx, org)
	})
	if err != nil {
		return 0, err
	}
	return allowedForAll(h, o), nil
}

// allowedForAll returns the permissions that h has for the whole of o. As in Receivable, receiving the events on
// free topics also needs the permission to receive commands.
func allowedForAll(h rbac.Holder, o records.Org) rbac.Set {
	set := rbac.AllowForAll(h)
	if o.OwnTopics && !set.Has(rbac.CommandReceive) {
		return set.Without(rbac.EventReceive)
	}
	return set
}
