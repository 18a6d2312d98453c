package mapper

import (
	"context"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/mapping"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
	"github.com/keepmq/keepmq/internal/storage/engine"
	"github.com/keepmq/keepmq/internal/telemetry/payload"
)

// sourceOf returns the TYPE:ID of a device that topics name, or "".
func sourceOf(table *mapping.Table, key deviceKey) string {
	m := table.Of(key.typ)
	if m == nil {
		return ""
	}
	id, valid := m.DeviceID(key.name)
	if !valid {
		return ""
	}
	return key.typ + ":" + id
}

// ofDeleted reports whether a message that was received at a time is about a device that was deleted since.
func (st *Stream) ofDeleted(ctx context.Context, key deviceKey, received int64) (bool, error) {
	lineages, err := st.s.Devices.Lineages(ctx, st.org)
	if err != nil || lineages.Empty() {
		return false, err
	}
	t, deleted := lineages.Of(sourceOf(st.table, key)).At(received)
	if !deleted {
		return false, nil
	}
	clockSetBack := t.Deleted > time.Now().UnixMilli()
	if t.Reused == 0 && (received > t.Deleted || clockSetBack) {
		return false, nil
	}
	return true, nil
}

// ofDeletedAmong is ofDeleted for all types that share the topics of key. It returns the key of the deleted device, or else key.
func (st *Stream) ofDeletedAmong(ctx context.Context, key deviceKey, received int64) (deviceKey, bool, error) {
	if !st.table.Shares(key.typ) {
		deleted, err := st.ofDeleted(ctx, key, received)
		return key, deleted, err
	}
	for _, typ := range st.table.Sharing(key.typ) {
		deleted, err := st.ofDeleted(ctx, deviceKey{typ, key.name}, received)
		if deleted || err != nil {
			return deviceKey{typ, key.name}, deleted, err
		}
	}
	return key, false, nil
}

// dropInfoOfDeleted removes a description that a decoder has kept from a deleted device's message.
func (st *Stream) dropInfoOfDeleted(ctx context.Context, key deviceKey, u *payload.Update) error {
	if u.InfoPublished.IsZero() {
		return nil
	}
	deleted, err := st.ofDeleted(ctx, key, u.InfoPublished.UnixMilli())
	if deleted {
		u.Info = records.DeviceInfo{}
	}
	return err
}

// EachRetained calls fn with every retained message on an organisation's own topics that belongs to one device: by a decoder,
// by a template, or else because the device has published it. inTemplate says that the message is on one of the
// device's own topics. Metadata messages are passed twice, and those on shared topics for each type. It checks no permission.
func (s *Service) EachRetained(ctx context.Context, org auth.OrgID, table *mapping.Table, fn func(m *engine.Message, source string, inTemplate bool)) error {
	r := newRouter(org, table, nil)
	// Metadata comes first, because it says what the other messages mean.
	for _, text := range append(table.MetadataFilters(), "#", "$aws/#") {
		filter, err := topic.ParseFilter(text)
		if err != nil {
			return err
		}
		for m, err := range s.Engine.Retained(ctx, org, filter) {
			if err != nil {
				return err
			}
			if source, inTemplate := r.owner(m); source != "" {
				typ, id, _ := strings.Cut(source, ":")
				for _, typ := range table.Sharing(typ) {
					fn(m, typ+":"+id, inTemplate)
				}
			}
		}
	}
	return nil
}

// owner returns the one device that a retained message belongs to, or "".
func (r *router) owner(m *engine.Message) (source string, inTemplate bool) {
	match, result := r.route(m, true)
	named := sourceOf(r.table, deviceKey{match.Type, match.Device})
	for i := range result.Updates {
		key := deviceKey{match.Type, result.Updates[i].Device}
		if typ := result.Updates[i].Type; typ != "" {
			key.typ = typ
		}
		decoded := sourceOf(r.table, key)
		if source != "" && decoded != source {
			return named, false // it is about several, as a bridge's list is
		}
		source = decoded
	}
	switch {
	case source != "" && source != named:
		return source, false
	case named != "":
		return named, match.Role != mapping.Metadata
	case m.From.Kind == auth.Device || m.From.Kind == auth.Gateway:
		return m.From.ID, false
	}
	return "", false
}
