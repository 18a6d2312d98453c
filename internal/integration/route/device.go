package route

import (
	"context"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam/profile"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/integration/route/destination"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/mapping"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// deviceOf returns the device that a topic belongs to, with its ID in place of its name.
func deviceOf(table *mapping.Table, name topic.Name) mapping.Match {
	if match, ok := table.Event(name); ok {
		return match
	}
	if table.IsStandard(name) {
		typ, id, _ := profile.DeviceIn(name.String())
		return mapping.Match{Type: typ, Device: id}
	}
	match, ok := table.Match(name)
	if ok && match.Role != mapping.Ignore {
		match.Device, ok = table.Of(match.Type).DeviceID(match.Device)
	}
	if !ok || match.Role == mapping.Ignore {
		return mapping.Match{}
	}
	return match
}

// prepareKeys readies a stage to find the devices in the keys of a batch of records.
func (s *Service) prepareKeys(ctx context.Context, st *stage) (err error) {
	ctx = store.ForOrg(ctx, string(st.org))
	st.readDevice = func(typ, id string) (records.Device, error) {
		return store.Read(ctx, s.cfg.DB, func(tx *store.Tx) (records.Device, error) {
			return records.ReadDevice(ctx, tx, st.org, typ, id)
		})
	}
	st.types, err = records.TypeIDs(ctx, s.cfg.DB, st.org)
	return err
}

// deviceInKey reads a Kafka record's key as ID, TYPE:ID or TYPE/ID. A route writes the topic as the key if it knows no device.
// A MAC address or a URN has colons too, so a key is split only after a type, or if the topic is made of both parts.
func (s *stage) deviceInKey(key, topic string) (typ, id string) {
	if key == topic {
		return "", ""
	}
	i := strings.IndexAny(key, ":/")
	if i >= 0 && (slices.Contains(s.types, key[:i]) || s.plan.topic.has(typeLevel)) {
		return key[:i], key[i+1:]
	}
	return "", key
}

// deviceName returns the name that a message's device itself uses, if the route needs that.
func (s *stage) deviceName(m destination.Message) (string, error) {
	table := s.rights.table
	if !s.plan.topic.has(nameLevel) || !isID(m.Device) || table.OnlyStandard() {
		return m.Device, nil
	}
	if s.plan.inbound == nil {
		name := s.factsOf(m.Topic).name
		if table.IsStandard(name) {
			return m.Device, nil
		}
		match, _ := table.Match(name)
		return match.Device, nil
	}
	for _, typ := range table.Mapped() {
		if !table.Of(typ).ConvertIDs || m.Type != "" && m.Type != typ {
			continue
		}
		d, err := s.readDevice(typ, m.Device)
		if err == nil {
			return table.Of(typ).NameOf(d.ID, d.Info.Description), nil
		}
		if errs.CodeOf(err) != errs.NotFound {
			return "", outage.Wrap(err)
		}
	}
	return m.Device, nil
}

func isID(text string) bool { return auth.CheckDeviceID("", text) == nil }
