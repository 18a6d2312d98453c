package twin

import (
	"context"
	"database/sql"
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/safetext"
	"github.com/keepmq/keepmq/internal/device/jsonata"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// Limits of what a device type may have.
const (
	maxLogical    = 20       // logical interfaces
	maxProperties = 100      // that one event is made into, of one interface
	maxTypeSize   = 64 << 10 // bytes of all that is said about a type, as JSON
)

// A Type is what is said about a device type, or a type of things: its interfaces, by
// their ids, and how events are made into states. For things these are the new states
// of their parts, and have the names of these.
type Type struct {
	Type     string    `json:"-"`
	Physical string    `json:"physical,omitempty"`
	Logical  []string  `json:"logical,omitempty"`
	Mappings []Mapping `json:"mappings,omitempty"`

	Thing *ThingType `json:"thing,omitempty"` // nil: it is one of devices
}

// A Notify says when a new state is told on the topic of its device.
type Notify string

// When states are told.
const (
	Never    Notify = "never"
	OnEvent  Notify = "on-every-event"
	OnChange Notify = "on-state-change"
)

// A Mapping says how the state of one logical interface follows from events: for each
// event, the properties that it changes, each with an expression.
type Mapping struct {
	Logical string                       `json:"logicalInterfaceId"`
	Notify  Notify                       `json:"notificationStrategy"`
	Events  map[string]map[string]string `json:"propertyMappings"`
	Made
}

func (m *Mapping) check() error {
	switch m.Notify {
	case Never, OnEvent, OnChange:
	case "":
		m.Notify = Never
	default:
		return errs.E(errs.Invalid, "notificationStrategy must be %s, %s or %s", Never, OnEvent, OnChange)
	}
	if len(m.Events) > maxEvents {
		return errs.E(errs.Exhausted, "there may be mappings for %d events", maxEvents)
	}
	size := 0
	for _, event := range slices.Sorted(maps.Keys(m.Events)) {
		properties := m.Events[event]
		if len(properties) > maxProperties {
			return errs.E(errs.Exhausted, "an event may change %d properties", maxProperties)
		}
		for _, name := range slices.Sorted(maps.Keys(properties)) {
			if name == "" || !plain(name, maxName) {
				return errs.E(errs.Invalid, "a property must have a name of at most %d characters", maxName)
			}
			x, err := jsonata.Compile(properties[name], variables...)
			if err != nil {
				return errs.Wrap(errs.Invalid, err, fmt.Sprintf("the expression for %q of event %q is invalid: %v", safetext.Bytes(name, maxQuoted), safetext.Bytes(event, maxQuoted), err))
			}
			size += x.Size()
			if size > maxTypeMemory {
				return errTypeMemory
			}
		}
	}
	return nil
}

// variables are those of the expressions for properties.
var variables = []string{"event", "state", "instance"}

// mapping returns where the mapping for a logical interface is; -1: there is none.
func (t *Type) mapping(logical string) int {
	return slices.IndexFunc(t.Mappings, func(m Mapping) bool { return m.Logical == logical })
}

func noType(typ string) error { return errs.E(errs.NotFound, "%s not found", called(typ)) }

// readType returns what is said about a type, which must exist: the draft, or what is
// active.
func readType(ctx context.Context, tx *store.Tx, org auth.OrgID, typ string, active bool) (Type, error) {
	t := Type{Type: typ}
	var draft, now string
	q := `SELECT COALESCE(x.draft, ''), COALESCE(x.active, '')` + records.FromTypes + `
		LEFT JOIN twin_model x ON x.org = t.org AND x.type = t.id WHERE t.org = $1 AND t.id = $2`
	if isThing(typ) {
		q = `SELECT draft, active FROM twin_model WHERE org = $1 AND type = $2`
	}
	if err := tx.QueryRowContext(ctx, q, org, typ).Scan(&draft, &now); err != nil {
		return t, store.NoRow(err, noType(typ))
	}
	if active {
		draft = now
	}
	if draft == "" {
		return t, nil
	}
	return t, errs.While("read device type", json.Unmarshal([]byte(draft), &t))
}

// eachType calls do with all drafts of an organisation.
func eachType(ctx context.Context, tx *store.Tx, org auth.OrgID, do func(Type) error) error {
	const q = `SELECT type, draft FROM twin_model WHERE org = $1 AND draft <> '' ORDER BY type`
	return store.Each(ctx, tx, func(rows *sql.Rows) error {
		var t Type
		var text string
		if err := rows.Scan(&t.Type, &text); err != nil {
			return err
		}
		if err := json.Unmarshal([]byte(text), &t); err != nil {
			return err
		}
		return do(t)
	}, q, org)
}

// DeviceType returns what is said about a device type.
func (s *Service) DeviceType(ctx context.Context, a iam.Actor, org auth.OrgID, typ string, active bool) (t Type, err error) {
	err = s.view(ctx, a, org, func(ctx context.Context, tx *store.Tx) error {
		t, err = readType(ctx, tx, org, typ, active)
		return err
	})
	return t, err
}

// DeviceTypes returns the device types whose drafts have an interface, physical or
// logical.
func (s *Service) DeviceTypes(ctx context.Context, a iam.Actor, org auth.OrgID, id string) (all []string, err error) {
	err = s.view(ctx, a, org, func(ctx context.Context, tx *store.Tx) error {
		all = nil
		return eachType(ctx, tx, org, func(t Type) error {
			if !isThing(t.Type) && (t.Physical == id || slices.Contains(t.Logical, id)) {
				all = append(all, t.Type)
			}
			return nil
		})
	})
	return all, err
}

func (s *Service) changeType(ctx context.Context, a iam.Actor, org auth.OrgID, typ string, change func(context.Context, *store.Tx, *Type) error) error {
	return s.change(ctx, a, org, "type.interfaces", safetext.Bytes(typ, maxQuoted), func(ctx context.Context, tx *store.Tx) (map[string]any, error) {
		t, err := readType(ctx, tx, org, typ, false)
		if err == nil {
			err = change(ctx, tx, &t)
		}
		if err != nil {
			return nil, err
		}
		text, err := json.Marshal(t)
		if err != nil {
			return nil, fmt.Errorf("encode device type: %w", err)
		}
		if len(text) > maxTypeSize {
			return nil, errs.E(errs.Exhausted, "the interfaces and mappings of a device type may have %d bytes together", maxTypeSize)
		}
		const q = `INSERT INTO twin_model (org, type, device_type, draft) VALUES ($1, $2, $3, $4) ON CONFLICT (org, type) DO UPDATE SET draft = excluded.draft`
		_, err = tx.ExecContext(ctx, q, org, typ, sql.NullString{String: typ, Valid: !isThing(typ)}, string(text))
		return t.said(), errs.While("write device type", err)
	})
}

// said is what the audit record has of t. Expressions are too long for it.
func (t *Type) said() map[string]any {
	mapped := map[string]any{}
	for _, m := range t.Mappings {
		mapped[m.Logical] = string(m.Notify)
	}
	said := map[string]any{"physical": t.Physical, "logical": t.Logical, "mappings": mapped}
	if t.Thing != nil {
		said["name"], said["schema"] = t.Thing.Name, t.Thing.Schema
	}
	return said
}

// SetPhysical gives a device type its physical interface; "": none.
func (s *Service) SetPhysical(ctx context.Context, a iam.Actor, org auth.OrgID, typ, id string) (i Item, err error) {
	err = s.changeType(ctx, a, org, typ, func(ctx context.Context, tx *store.Tx, t *Type) error {
		if id != "" {
			if i, err = readDraft(ctx, tx, org, Physical, id); err != nil {
				return err
			}
		} else if t.Physical == "" {
			return errs.E(errs.NotFound, "the device type has no physical interface")
		}
		t.Physical = id
		return nil
	})
	return i, err
}

// AddLogical gives a device type another logical interface.
func (s *Service) AddLogical(ctx context.Context, a iam.Actor, org auth.OrgID, typ, id string) (i Item, err error) {
	err = s.changeType(ctx, a, org, typ, func(ctx context.Context, tx *store.Tx, t *Type) error {
		if i, err = readDraft(ctx, tx, org, Logical, id); err != nil {
			return err
		}
		if slices.Contains(t.Logical, id) {
			return errs.E(errs.Conflict, "the device type has this logical interface already")
		}
		if len(t.Logical) >= maxLogical {
			return errs.E(errs.Exhausted, "a device type may have %d logical interfaces", maxLogical)
		}
		t.Logical = append(t.Logical, id)
		return nil
	})
	return i, err
}

// RemoveLogical takes a logical interface, and the mapping for it, from a device type.
func (s *Service) RemoveLogical(ctx context.Context, a iam.Actor, org auth.OrgID, typ, id string) error {
	return s.changeType(ctx, a, org, typ, func(_ context.Context, _ *store.Tx, t *Type) error {
		at := slices.Index(t.Logical, id)
		if at < 0 {
			return errs.E(errs.NotFound, "the device type has no such logical interface")
		}
		t.Logical = slices.Delete(t.Logical, at, at+1)
		t.Mappings = slices.DeleteFunc(t.Mappings, func(m Mapping) bool { return m.Logical == id })
		return nil
	})
}

// PutMapping says how the state of a logical interface follows from events. There must
// be a mapping for it already if replace says so, and none if not.
func (s *Service) PutMapping(ctx context.Context, a iam.Actor, org auth.OrgID, typ string, m Mapping, replace bool) (Mapping, error) {
	if err := m.check(); err != nil {
		return m, err
	}
	err := s.changeType(ctx, a, org, typ, func(_ context.Context, _ *store.Tx, t *Type) error {
		at := t.mapping(m.Logical)
		switch {
		case !slices.Contains(t.Logical, m.Logical):
			return errs.E(errs.Invalid, "the device type has no logical interface %q", safetext.Bytes(m.Logical, maxQuoted))
		case replace && at < 0:
			return errs.E(errs.NotFound, "there are no mappings for this logical interface")
		case !replace && at >= 0:
			return errs.E(errs.Conflict, "there are mappings for this logical interface already")
		}
		m.Made = Made{}
		if replace {
			m.Made = t.Mappings[at].Made
			t.Mappings = slices.Delete(t.Mappings, at, at+1)
		}
		m.by(a, s.now())
		t.Mappings = append(t.Mappings, m)
		return nil
	})
	return m, err
}

// DeleteMapping deletes the mapping for a logical interface.
func (s *Service) DeleteMapping(ctx context.Context, a iam.Actor, org auth.OrgID, typ, logical string) error {
	return s.changeType(ctx, a, org, typ, func(_ context.Context, _ *store.Tx, t *Type) error {
		at := t.mapping(logical)
		if at < 0 {
			return errs.E(errs.NotFound, "there are no mappings for this logical interface")
		}
		t.Mappings = slices.Delete(t.Mappings, at, at+1)
		return nil
	})
}
