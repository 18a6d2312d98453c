package twin

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/keepmq/keepmq/internal/device/jsonata"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/keyring"
	"github.com/keepmq/keepmq/internal/storage/sealed"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// A whole is a thing that something is part of, and the name that the part has there.
type whole struct {
	thing *device
	part  string
}

func (d *device) name() [2]string { return [2]string{d.typ, d.id} }

// composes reports whether any things are made of parts.
func composes(models map[string]*model) bool {
	for typ := range models {
		if isThing(typ) {
			return true
		}
	}
	return false
}

// loadWholes reads the things that d is part of, and those that these are part of, with
// their states.
func (f *feed) loadWholes(ctx context.Context, tx *store.Tx, sealer *keyring.Sealer, l *lot, d *device) error {
	if _, seen := l.wholes[d.name()]; seen {
		return nil
	}
	l.wholes[d.name()] = nil
	all, err := wholesOf(ctx, tx, f.org, d.typ, d.id)
	if err != nil {
		return err
	}
	for _, r := range all {
		m, name := f.models[r.typ], [2]string{r.typ, r.id}
		if m == nil {
			continue // it is not active
		}
		t := l.devices[name]
		if t == nil {
			if t, err = loadThing(ctx, tx, f.org, m, r.typ, r.id); err != nil {
				return err
			}
			l.devices[name] = t
			if err := f.loadStates(ctx, tx, sealer, l, t, m); err != nil {
				return err
			}
		}
		l.wholes[d.name()] = append(l.wholes[d.name()], whole{t, r.name})
		if err := f.loadWholes(ctx, tx, sealer, l, t); err != nil {
			return err
		}
	}
	return nil
}

// loadThing returns a thing as its expressions see it.
func loadThing(ctx context.Context, tx *store.Tx, org auth.OrgID, m *model, typ, id string) (*device, error) {
	d := &device{typ: typ, id: id}
	var body string
	const q = `SELECT body, created_at FROM thing WHERE org = $1 AND type = $2 AND id = $3`
	if err := sealed.QueryRow(ctx, tx, q, org, typ, id).Scan(sealed.ThingBody.Into(&body, org, typ, id), &d.made); err != nil {
		return nil, fmt.Errorf("read thing: %w", err)
	}
	var t Thing
	if err := json.Unmarshal([]byte(body), &t); err != nil {
		return nil, fmt.Errorf("read thing: %w", err)
	}
	all := map[string]any{}
	for _, text := range []json.RawMessage{m.thing.Metadata, t.Metadata} {
		if text == nil {
			continue
		}
		if err := json.Unmarshal(text, &all); err != nil {
			return nil, fmt.Errorf("read metadata of thing: %w", err)
		}
	}
	d.instance = map[string]any{"thingTypeId": typ[len(thingPrefix):], "thingId": id, "name": t.Name, "metadata": all}
	return d, nil
}

// spread works out what it means for the things that d is part of that it has a new
// state, as an interface has it.
func (l *lot) spread(models map[string]*model, b *jsonata.Budget, d *device, logical string, s State, now time.Time) {
	for _, x := range l.wholes[d.name()] {
		m := models[x.thing.typ]
		if m.thing.Parts[x.part] != logical {
			continue
		}
		for _, v := range m.views {
			if len(v.events[x.part]) > 0 {
				l.event(models, b, x.thing, v, x.part, s.Values, now)
			}
		}
	}
}

// event makes an event into the next state of d, as v has it, and into what follows.
func (l *lot) event(models map[string]*model, b *jsonata.Budget, d *device, v *view, event string, payload any, now time.Time) {
	k := key{d.typ, d.id, v}
	s, known := l.states[k]
	if !known {
		s = v.initial()
	}
	after, changed, told := v.apply(b, *d, s, event, payload, now)
	l.told = append(l.told, told...)
	l.size += overhead + after.size*(1+len(told))
	if after.Event.Equal(now) {
		l.states[k], l.changed[k] = after, true
	}
	if changed {
		l.spread(models, b, d, v.id, after, now)
	}
}

// again tells once more what d, as v has it, and the things that it is part of have to
// tell: nobody knows whether it was told.
func (l *lot) again(models map[string]*model, d *device, v *view, done map[key]bool) {
	k := key{d.typ, d.id, v}
	s, known := l.states[k]
	if !known || done[k] {
		return
	}
	done[k] = true
	l.told = append(l.told, v.again(*d, s)...)
	for _, x := range l.wholes[d.name()] {
		if m := models[x.thing.typ]; m.thing.Parts[x.part] == v.id {
			for _, v := range m.views {
				l.again(models, x.thing, v, done)
			}
		}
	}
}

// loadStates reads what is known of d.
func (f *feed) loadStates(ctx context.Context, tx *store.Tx, sealer *keyring.Sealer, l *lot, d *device, m *model) error {
	rows, err := readStates(ctx, tx, sealer, f.org, d.typ, d.id)
	if err != nil {
		return err
	}
	return l.addStates(m, rows)
}

func readStates(ctx context.Context, tx *store.Tx, sealer *keyring.Sealer, org auth.OrgID, typ, id string) ([]stateRow, error) {
	table, column := statesOf(typ)
	q := `SELECT ` + stateColumns + ` FROM ` + table + ` WHERE org = $1 AND type = $2 AND ` + column + ` = $3`
	return store.List(ctx, tx, func(r *stateRow, row store.Scanner) (err error) {
		*r, err = scanState(sealer, typ, id, row)
		return err
	}, q, org, typ, id)
}

// addStates adds those that m has a view for.
func (l *lot) addStates(m *model, rows []stateRow) error {
	for _, r := range rows {
		i := slices.IndexFunc(m.views, func(v *view) bool { return v.id == r.View })
		if i < 0 {
			continue
		}
		s, err := r.decode(m.views[i])
		if err != nil {
			return err
		}
		k := key{r.Type, r.ID, m.views[i]}
		l.states[k], l.stored[k] = s, r.Event
	}
	return nil
}

// statesOf returns the table of the states of a type, and its column of who has them.
func statesOf(typ string) (table, column string) {
	if isThing(typ) {
		return "thing_state", "thing"
	}
	return "twin_state", "device"
}

var errNone = errors.New("none")
