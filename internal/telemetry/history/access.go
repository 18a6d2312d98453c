package history

import (
	"context"
	"math"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/devices"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
	"github.com/keepmq/keepmq/internal/storage/store"
	"github.com/keepmq/keepmq/internal/telemetry/reading"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

// A Reader is the part of an organisation's history that one caller may see, for one request.
type Reader struct {
	Settings
	s        *Service
	org      auth.OrgID
	actor    iam.Actor
	reach    devices.Reach
	noTopics error // why the caller may not see topics that belong to no device

	viewer     devices.Viewer // whose periods it has of devices that were handed over
	withFormer bool           // it also reaches the devices that the caller's groups have handed over
	chosenFrom *Reader        // of a Reader from choosing
}

// Reader admits whoever may receive the organisation's events, for the devices that right covers.
func (s *Service) Reader(ctx context.Context, a iam.Actor, org auth.OrgID) (*Reader, error) {
	r, err := s.reader(ctx, a, org, rbac.EventReceive, rbac.CommandReceive)
	if err != nil {
		return nil, err
	}
	r.withFormer = true
	return r, nil
}

// reader requires p. Topics without a device belong to no group and carry commands too, so for
// those it also requires forTopics in the whole organisation.
func (s *Service) reader(ctx context.Context, a iam.Actor, org auth.OrgID, p, forTopics rbac.Permission) (*Reader, error) {
	ctx, reach, err := s.Devices.Reach(ctx, a, org, p, rbac.SomeDevices)
	if err != nil {
		return nil, err
	}
	all, err := s.readSettings(ctx, org)
	if err != nil {
		return nil, err
	}
	r := &Reader{Settings: all[org], s: s, org: org, actor: a, reach: reach, noTopics: reach.All(), viewer: reach.Viewer()}
	if r.noTopics == nil && !r.Devices {
		r.noTopics = s.Access.May(ctx, a, org, forTopics, rbac.WholeOrg)
	}
	if r.noTopics != nil && !r.Table.HasDevices() {
		return nil, r.noTopics
	}
	return r, nil
}

// Org returns the organisation whose history this is.
func (r *Reader) Org() auth.OrgID { return r.org }

// All refuses a caller whose rights cover only some sources.
func (r *Reader) All() error { return r.noTopics }

func (s *Service) mayManage(ctx context.Context, a iam.Actor, org auth.OrgID) error {
	if err := s.Access.May(ctx, a, org, rbac.OrgWrite, rbac.WholeOrg); err != nil {
		return err
	}
	return s.Access.May(ctx, a, org, rbac.EventReceive, rbac.WholeOrg)
}

// within returns the condition that the device d is within reach, as Reach.Where does.
func (r *Reader) within(args []any) (string, []any) {
	if r.withFormer {
		return r.reach.PastWhere("d", args)
	}
	return r.reach.Where("d", args)
}

// devices returns the devices within reach that have an ID.
func (r *Reader) devices(ctx context.Context, id string) (all []string, err error) {
	query, args := records.DeviceNames+`AND d.id = $2 AND `, []any{r.org, id}
	where, args := r.within(args)
	all, err = store.Column[string](store.ForOrg(ctx, string(r.org)), r.s.DB, query+where, args...)
	slices.Sort(all)
	return all, err
}

// Source returns the full name of a device, given as ID or TYPE:ID, or checks a topic.
func (r *Reader) Source(ctx context.Context, name string) (string, error) {
	if r.Table.IsDevice(name) || r.All() != nil {
		return r.device(ctx, name)
	}
	if _, err := topic.ParseName(name); err != nil || len(name) > reading.MaxName {
		return "", errs.E(errs.Invalid, "in this organisation, name a topic of at most %d bytes without wildcards, not %.60q", reading.MaxName, name)
	}
	mayBeID := r.Table.HasDevices() && auth.CheckDeviceID("device", name) == nil
	if !mayBeID {
		return name, nil
	}
	// A topic of that name comes first, if it has a history.
	recorded, err := r.store().Names(ctx, r.org, name)
	if err != nil || len(recorded) > 0 {
		return name, err
	}
	source, err := r.device(ctx, name)
	if errs.CodeOf(err) == errs.NotFound {
		return name, nil
	}
	return source, err
}

// device returns the full name of a device within reach, given as ID or TYPE:ID.
func (r *Reader) device(ctx context.Context, name string) (string, error) {
	if isFormerName(name) && r.All() == nil {
		return r.formerDevice(ctx, name)
	}
	missing := errs.E(errs.NotFound, "device %.80q not found; keepmq device list shows the devices", name)
	_, id, _ := strings.Cut(name, ":")
	isTyped, isID := auth.CheckDeviceID("device", id) == nil, auth.CheckDeviceID("device", name) == nil
	if isTyped {
		if found, err := r.devices(ctx, id); err != nil || slices.Contains(found, name) {
			return name, err
		}
	}
	if isID {
		switch found, err := r.devices(ctx, name); {
		case err != nil:
			return name, err
		case len(found) == 1:
			return found[0], nil
		case len(found) > 1:
			return "", errs.E(errs.Invalid, "several devices are called %q; name one with its type, as in %s", name, found[0])
		}
	}
	if (isTyped || isID) && r.All() == nil { // the history of a deleted device stays
		if names, err := r.store().Names(ctx, r.org, name); err != nil || len(names) > 0 {
			return name, err
		}
	}
	return "", missing
}

// A Channel is a channel that a caller may read.
type Channel struct {
	tsdb.Name
	r *Reader
}

// Channels returns the sorted channels of a source or, with "", all within reach. The latter takes
// memory for every channel, which the queries of a Fleet do not.
func (r *Reader) Channels(ctx context.Context, source string) (all []Channel, err error) {
	if source == "" {
		return r.FirstChannels(ctx, "", math.MaxInt)
	}
	source, err = r.Source(ctx, source)
	if err != nil {
		return nil, err
	}
	names, err := r.store().Names(ctx, r.org, source)
	for _, name := range names {
		all = append(all, Channel{name, r})
	}
	return all, err
}

// Channel returns one channel of a source.
func (r *Reader) Channel(ctx context.Context, source, name string) (Channel, error) {
	if source == "" {
		return Channel{}, errs.E(errs.Invalid, "name a device")
	}
	all, err := r.Channels(ctx, source)
	if err != nil {
		return Channel{}, err
	}
	if i := slices.IndexFunc(all, func(c Channel) bool { return c.Channel == name }); i >= 0 {
		return all[i], nil
	}
	remedy := "keepmq history list shows the channels"
	if !r.Enabled {
		remedy = "history is off in this organisation: keepmq history enable"
	}
	return Channel{}, errs.E(errs.NotFound, "%.80q has no channel %s; %s", source, reading.QuoteChannel(name), remedy)
}

// Read calls fn with the channel's data, unless it was deleted meanwhile.
func (c Channel) Read(ctx context.Context, fn func(tsdb.View) error) error {
	_, err := c.r.store().Read(ctx, c.r.org, c.Name, fn)
	return err
}
