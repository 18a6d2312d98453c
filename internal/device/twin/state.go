package twin

import (
	"context"
	"encoding/json"
	"fmt"
	"math"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/safetext"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/devices"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/keyring"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// sealedState is what is kept of a State, sealed.
type sealedState struct {
	Values map[string]any    `json:"state"`
	Rules  map[string]memory `json:"rules,omitempty"`
}

// bound is what a state is sealed together with, so that it opens nowhere else.
func bound(typ, device, view string) []byte {
	return []byte("keepmq device state 1\x00" + typ + "\x00" + device + "\x00" + view)
}

// A stateRow is a State as its table has it, but not sealed.
type stateRow struct {
	Type, ID, View            string
	Text                      []byte // a sealedState
	Event, Changed, Activated int64
}

const stateColumns = `interface, state, event_at, changed_at, activated_at`

// scanState reads stateColumns.
func scanState(sealer *keyring.Sealer, typ, id string, row store.Scanner) (r stateRow, err error) {
	r.Type, r.ID = typ, id
	var sealed []byte
	if err := row.Scan(&r.View, &sealed, &r.Event, &r.Changed, &r.Activated); err != nil {
		return r, err
	}
	r.Text, err = sealer.Open(nil, sealed, bound(typ, id, r.View))
	return r, errs.While("open state", err)
}

// decode returns the state as v has it. Of one that was made by another
// configuration, and does not fit v, nothing is known any more.
func (r stateRow) decode(v *view) (State, error) {
	var kept sealedState
	if err := json.Unmarshal(r.Text, &kept); err != nil {
		return State{}, fmt.Errorf("read state: %w", err)
	}
	if r.Activated != v.activated && v.form.fits(kept.Values) != nil {
		return v.initial(), nil
	}
	return State{Values: kept.Values, Event: store.FromMicros(r.Event), Changed: store.FromMicros(r.Changed), rules: kept.Rules}, nil
}

func encodeState(k key, s State) (r stateRow, err error) {
	r = stateRow{Type: k.typ, ID: k.device, View: k.view.id, Event: s.Event.UnixMicro(), Changed: s.Changed.UnixMicro(), Activated: k.view.activated}
	r.Text, err = json.Marshal(sealedState{s.Values, s.rules})
	return r, errs.While("encode state", err)
}

// writeState stores the state of the device or thing that was created at made.
func writeState(ctx context.Context, tx *store.Tx, sealer *keyring.Sealer, org auth.OrgID, r stateRow, made int64) error {
	// A device that was deleted meanwhile has none, and none is that of another of its name.
	table, who := statesOf(r.Type)
	q := `INSERT INTO ` + table + ` (org, type, ` + who + `, interface, state, event_at, changed_at, activated_at)
		SELECT org, type, id, $4, $5, $6, $7, $8 FROM ` + who + ` WHERE org = $1 AND type = $2 AND id = $3 AND created_at = $9
		ON CONFLICT (org, type, ` + who + `, interface) DO UPDATE SET state = excluded.state, event_at = excluded.event_at,
			changed_at = excluded.changed_at, activated_at = excluded.activated_at`
	sealed := sealer.Seal(nil, r.Text, bound(r.Type, r.ID, r.View))
	_, err := tx.ExecContext(ctx, q, org, r.Type, r.ID, r.View, sealed, r.Event, r.Changed, r.Activated, made)
	return errs.While("write state", err)
}

// findView returns what is active of a type under the id or other name of a
// logical interface.
func findView(ctx context.Context, tx *store.Tx, org auth.OrgID, typ, name string) (*view, error) {
	missing := errs.E(errs.NotFound, "the type has no active logical interface %q", safetext.Bytes(name, maxQuoted))
	p, err := readActive(ctx, tx, org, typ)
	if err != nil {
		return nil, err
	}
	var activated int64
	if err := tx.QueryRowContext(ctx, `SELECT activated_at FROM twin_model WHERE org = $1 AND type = $2 AND active <> ''`, org, typ).Scan(&activated); err != nil {
		return nil, store.NoRow(err, missing)
	}
	m, err := p.compiled(activated, func(i Item) bool { return i.ID == name || name != "" && i.Alias == name }, math.MaxInt)
	if err != nil {
		return nil, err
	}
	if len(m.views) == 0 {
		return nil, missing
	}
	return m.views[0], nil
}

// reached refuses a device that x does not reach, and a thing unless x reaches all devices:
// it tells about each of its parts.
func reached(ctx context.Context, tx *store.Tx, x devices.Reach, org auth.OrgID, typ, id string) error {
	if !isThing(typ) {
		_, err := x.Device(ctx, tx, typ, id)
		return err
	}
	if err := x.All(); err != nil {
		return err
	}
	_, err := readThing(ctx, tx, org, typ[len(thingPrefix):], id)
	return err
}

// State returns the state of a device, or a thing, as a logical interface has it, which is
// named by its id or its other name, to who may receive the device's events.
func (s *Service) State(ctx context.Context, a iam.Actor, org auth.OrgID, typ, id, logical string) (State, error) {
	ctx, reach, err := s.Devices.Reach(ctx, a, org, rbac.EventReceive, rbac.SomeDevices)
	if err != nil {
		return State{}, err
	}
	sealer, err := s.Ring.Sealer(ctx, org)
	if err != nil {
		return State{}, outage.Wrap(err)
	}
	var state State
	err = s.DB.View(ctx, func(tx *store.Tx) error {
		if err := reached(ctx, tx, reach, org, typ, id); err != nil {
			return err
		}
		v, err := findView(ctx, tx, org, typ, logical)
		if err != nil {
			return err
		}
		table, who := statesOf(typ)
		q := `SELECT ` + stateColumns + ` FROM ` + table + ` WHERE org = $1 AND type = $2 AND ` + who + ` = $3 AND interface = $4`
		row, err := scanState(sealer, typ, id, tx.QueryRowContext(ctx, q, org, typ, id, v.id))
		if err != nil {
			state = v.initial()
			return store.NoRow(err, nil)
		}
		state, err = row.decode(v)
		return err
	})
	return state, outage.Wrap(err)
}

// Reset forgets what is known about a device, as one logical interface has it. It
// returns what the state is then.
func (s *Service) Reset(ctx context.Context, a iam.Actor, org auth.OrgID, typ, id, logical string) (State, error) {
	ctx, reach, err := s.Devices.Reach(ctx, a, org, rbac.DeviceWrite, rbac.SomeDevices)
	if err != nil {
		return State{}, err
	}
	unlock, err := s.lock(ctx, org)
	if err != nil {
		return State{}, err
	}
	defer unlock()
	var state State
	err = s.DB.Update(ctx, func(tx *store.Tx) error {
		if err := reached(ctx, tx, reach, org, typ, id); err != nil {
			return err
		}
		v, err := findView(ctx, tx, org, typ, logical)
		if err != nil {
			return err
		}
		state = v.initial()
		table, who := statesOf(typ)
		if _, err := tx.ExecContext(ctx, `DELETE FROM `+table+` WHERE org = $1 AND type = $2 AND `+who+` = $3 AND interface = $4`, org, typ, id, v.id); err != nil {
			return fmt.Errorf("delete state: %w", err)
		}
		return a.Record(ctx, tx, org, "device.state.reset", typ+":"+id, map[string]any{"interface": v.id})
	})
	return state, outage.Wrap(err)
}

// lock keeps the events of an organisation from being worked off, so that what they
// change is not written over something newer.
func (s *Service) lock(ctx context.Context, org auth.OrgID) (unlock func(), err error) {
	s.mu.Lock()
	f := s.feeds[org]
	s.mu.Unlock()
	if f == nil {
		return func() {}, nil
	}
	select {
	case f.turn <- struct{}{}:
		return func() { <-f.turn }, nil
	case <-ctx.Done():
		return nil, errs.Wrap(errs.Unavailable, ctx.Err(), "the organisation's events are still being processed; try again")
	}
}

// A Seen is the state of a device, or a thing, as one logical interface has it.
type Seen struct {
	Interface string // its id
	Alias     string // its other name, or ""
	Name      string // what people call it
	State
}

// States returns the state of a device, or a thing, as each of the active logical
// interfaces of its type has it, to who may receive the device's events.
func (s *Service) States(ctx context.Context, a iam.Actor, org auth.OrgID, typ, id string) (all []Seen, err error) {
	ctx, reach, err := s.Devices.Reach(ctx, a, org, rbac.EventReceive, rbac.SomeDevices)
	if err != nil {
		return nil, err
	}
	p, err := store.Read(ctx, s.DB, func(tx *store.Tx) (parts, error) {
		if err := reached(ctx, tx, reach, org, typ, id); err != nil {
			return parts{}, err
		}
		return readActive(ctx, tx, org, typ)
	})
	for _, logical := range p.Logical {
		if err != nil {
			break
		}
		i := p.items[Logical][logical]
		x := Seen{Interface: i.ID, Alias: i.Alias, Name: i.Name}
		x.State, err = s.State(ctx, a, org, typ, id, logical)
		all = append(all, x)
	}
	return all, outage.Wrap(err)
}
