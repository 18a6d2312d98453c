package twin

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/keepmq/keepmq/internal/device/jsonata"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
	"github.com/keepmq/keepmq/internal/storage/engine"
	"github.com/keepmq/keepmq/internal/storage/keyring"
	"github.com/keepmq/keepmq/internal/storage/sealed"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// A key names a state in a lot.
type key struct {
	typ, device string
	view        *view
}

// A lot is some events that are worked off together.
type lot struct {
	devices map[[2]string]*device // and things; nil: there is none of that name
	wholes  map[[2]string][]whole // of which they are part
	states  map[key]State
	stored  map[key]int64 // the stateRow.Event with which they were read
	changed map[key]bool
	told    []notice
	reused  map[string]int64 // as from records.ReusedOrHandedOverAfter
	size    int              // of what was made, about
}

func newLot() *lot {
	return &lot{devices: map[[2]string]*device{}, wholes: map[[2]string][]whole{}, states: map[key]State{}, stored: map[key]int64{}, changed: map[key]bool{}}
}

// Limits of a lot. An event more is always worked off.
const (
	maxLot   = 4 << 20 // bytes of states and of what is told
	maxTurn  = 100 * time.Millisecond
	underWay = 256 // notices that are being published
)

// apply makes events into states, and returns how many of them there was room for: at
// least one.
func (f *feed) apply(ctx context.Context, events []arrived) (int, error) {
	load := f.loadFromControl
	if !f.control.Remote() {
		load = f.loadFromDatabase
		select {
		case f.turn <- struct{}{}:
			defer func() { <-f.turn }()
		case <-ctx.Done():
			return 0, ctx.Err()
		}
	}
	for {
		l, position, err := load(ctx, events)
		if err != nil {
			return 0, err
		}
		// Not in a transaction: others write meanwhile.
		n := f.compute(l, events, position)
		c, err := l.change(position, events[n-1].offset)
		if err != nil {
			return 0, err
		}
		paced := events[0].offset > 0 && n == len(events) && n < atOnce // no backlog waits for their commit
		if c.isEmpty() {
			return n, f.tell(ctx, l.told, paced)
		}
		committed, err := commitLot.Call(ctx, f.control, c)
		if err != nil {
			return 0, err
		}
		if committed {
			return n, f.tell(ctx, l.told, paced)
		}
	}
}

// loadFromDatabase returns the lot for events, and the stored position. Unlike loadFromControl, it handles things and mapped devices.
func (f *feed) loadFromDatabase(ctx context.Context, events []arrived) (l *lot, position engine.Offset, err error) {
	sealer, err := f.s.Ring.Sealer(ctx, f.org)
	if err != nil {
		return nil, 0, fmt.Errorf("open states: %w", err)
	}
	l = newLot()
	read := func(tx *store.Tx) (err error) {
		position, err = f.cursor.read(ctx, tx)
		if err != nil {
			return err
		}
		l.reused, err = records.ReusedOrHandedOverAfter(ctx, tx, f.org, events[0].received)
		if err != nil {
			return err
		}
		return f.load(ctx, tx, sealer, l, events)
	}
	err = f.s.DB.View(store.ForOrg(ctx, string(f.org)), read)
	if err == nil && f.expectsDevices(l) {
		f.s.AwaitDevices(ctx, f.org)
		err = f.s.DB.View(store.ForOrg(ctx, string(f.org)), read)
	}
	return l, position, err
}

// A lotChange is what a lot commits.
type lotChange struct {
	States   []changedState
	From, To engine.Offset // the position moves if To is greater
}

// A changedState is a new state of the device or thing that was created at Made.
type changedState struct {
	Row    stateRow
	Made   int64
	Before int64 // the Event of the row that it follows from; 0: there was none
}

func (l *lot) change(from, to engine.Offset) (lotChange, error) {
	c := lotChange{From: from, To: to}
	for k := range l.changed {
		row, err := encodeState(k, l.states[k])
		if err != nil {
			return c, err
		}
		c.States = append(c.States, changedState{row, l.devices[[2]string{k.typ, k.device}].made, l.stored[k]})
	}
	return c, nil
}

func (c lotChange) isEmpty() bool { return c.To <= c.From && len(c.States) == 0 }

// writeLot refuses events that were read before a restore: their offsets would move the restored position past new events.
func (s *Service) writeLot(ctx context.Context, tx *store.Tx, sealer *keyring.Sealer, at cursor, c lotChange) error {
	if !s.Restored(at.Org).Equal(at.Restored) {
		s.supervisor.Wake()
		return engine.ErrLost
	}
	for _, state := range c.States {
		if err := writeState(ctx, tx, sealer, at.Org, state.Row, state.Made); err != nil {
			return err
		}
	}
	if c.To <= c.From {
		return nil
	}
	// Commit point: from here on these events have counted, and do not again.
	return at.move(ctx, tx, c.From, c.To)
}

// expectsDevices reports whether l lacks a device that its type may be about to register.
func (f *feed) expectsDevices(l *lot) bool {
	if f.s.AwaitDevices == nil {
		return false
	}
	for name, d := range l.devices {
		m := f.topics.Of(name[0])
		if d == nil && m != nil && m.Register > 0 {
			return true
		}
	}
	return false
}

// load reads what events need: their devices, and the states of these.
func (f *feed) load(ctx context.Context, tx *store.Tx, sealer *keyring.Sealer, l *lot, events []arrived) error {
	clear(l.devices)
	clear(l.wholes)
	clear(l.states)
	composed := composes(f.models)
	for _, e := range events {
		m, name := f.models[e.typ], [2]string{e.typ, e.device}
		if _, seen := l.devices[name]; seen || m == nil {
			continue
		}
		row, err := readDevice(ctx, tx, sealer, f.org, name)
		if errors.Is(err, errNone) {
			l.devices[name] = nil
			continue
		}
		if err != nil {
			return err
		}
		if err := l.addDevice(m, row); err != nil {
			return err
		}
		if composed {
			if err := f.loadWholes(ctx, tx, sealer, l, l.devices[name]); err != nil {
				return err
			}
		}
	}
	return nil
}

// A deviceRow is what is stored of a device.
type deviceRow struct {
	Type, ID               string
	Made                   int64
	Info, Metadata, OfType string
	States                 []stateRow
}

// readDevice returns errNone if no device has that name.
func readDevice(ctx context.Context, tx *store.Tx, sealer *keyring.Sealer, org auth.OrgID, name [2]string) (d deviceRow, err error) {
	d.Type, d.ID = name[0], name[1]
	const q = `SELECT d.created_at, d.info, d.metadata, t.metadata` + records.FromAllDevices + records.JoinType + `
		WHERE d.org = $1 AND d.type = $2 AND d.id = $3`
	err = sealed.QueryRow(ctx, tx, q, org, d.Type, d.ID).Scan(&d.Made, sealed.DeviceInfo.Into(&d.Info, org, d.Type, d.ID),
		sealed.DeviceMetadata.Into(&d.Metadata, org, d.Type, d.ID), sealed.TypeMetadata.Into(&d.OfType, org, d.Type))
	if err != nil {
		return d, store.NoRow(err, errNone)
	}
	d.States, err = readStates(ctx, tx, sealer, org, d.Type, d.ID)
	return d, err
}

func (l *lot) addDevice(m *model, row deviceRow) (err error) {
	d := &device{typ: row.Type, id: row.ID, made: row.Made}
	d.instance, err = instance(d, row.Info, row.Metadata, row.OfType)
	if err != nil {
		return fmt.Errorf("read device: %w", err)
	}
	l.devices[d.name()] = d
	return l.addStates(m, row.States)
}

// instance is what expressions see of a device. What its type says holds where it says
// nothing itself.
func instance(d *device, info, metadata, ofType string) (map[string]any, error) {
	all := map[string]any{}
	about := map[string]any{}
	for _, x := range []struct {
		text string
		into *map[string]any
	}{{ofType, &all}, {metadata, &all}, {info, &about}} {
		if x.text == "" {
			continue
		}
		if err := json.Unmarshal([]byte(x.text), x.into); err != nil {
			return nil, err
		}
	}
	return map[string]any{"typeId": d.typ, "deviceId": d.id, "metadata": maps.Clone(all), "deviceInfo": about}, nil
}

// compute works out what events make of l, and returns how many it came to. Those up to
// position have counted already: of them only what was to be told is told again.
func (f *feed) compute(l *lot, events []arrived, position engine.Offset) int {
	f.s.busy <- struct{}{}
	defer func() { <-f.s.busy }()
	now, begun := f.s.now(), time.Now()
	again := map[key]bool{}
	for i, e := range events {
		if i > 0 && (l.size > maxLot || time.Since(begun) > maxTurn) {
			return i
		}
		d, m := l.devices[[2]string{e.typ, e.device}], f.models[e.typ]
		if d == nil || m == nil || e.received < l.reused[e.typ+":"+e.device] {
			continue
		}
		var payload any
		var wrong error
		if len(e.payload) > maxEvent {
			wrong = fmt.Errorf("the event has more than %d bytes", maxEvent)
		} else if json.Unmarshal(e.payload, &payload) != nil {
			wrong = errors.New("the event is not JSON")
		}
		budget := jsonata.NewBudget()
		for _, v := range m.views {
			if len(v.events[e.event]) == 0 {
				continue
			}
			switch {
			case e.offset > 0 && e.offset <= position:
				l.again(f.models, d, v, again)
			case wrong != nil:
				l.told = append(l.told, d.failed(v, e.event, wrong, now))
			default:
				l.event(f.models, budget, d, v, e.event, payload, now)
			}
		}
	}
	return len(events)
}

// tell publishes notices in their order, and returns when all are on their way. Their
// states are committed and will not be computed again, so it waits out a failover.
// With paced, the last of them may wait for the next sync of the message store.
func (f *feed) tell(ctx context.Context, all []notice, paced bool) error {
	for began := time.Now(); len(all) > 0; {
		some := all[:min(len(all), underWay)]
		results, err := f.publish(ctx, some, paced && len(some) == len(all))
		if err != nil {
			return err
		}
		told := slices.IndexFunc(results, func(err error) bool { return engine.Away(err) && !errors.Is(err, engine.ErrDropped) })
		if told < 0 || time.Since(began) > engine.Grace {
			told = len(some)
		}
		if err := cmp.Or(results[:told]...); err != nil {
			f.s.Log.Info("cannot publish a device state", "org", string(f.org), "err", err)
		}
		if all = all[told:]; told < len(some) {
			select {
			case <-time.After(engine.RetryAfter):
			case <-ctx.Done():
				return ctx.Err()
			}
		}
	}
	return nil
}

// publish publishes notices together and returns the result of each.
func (f *feed) publish(ctx context.Context, some []notice, paced bool) ([]error, error) {
	results, done := make([]error, len(some)), make(chan struct{}, len(some))
	for i, n := range some {
		name, err := topic.ParseName(n.topic)
		if err != nil {
			done <- struct{}{} // no device has such a name
			continue
		}
		text, err := json.Marshal(n.body)
		if err != nil {
			return nil, fmt.Errorf("encode notice: %w", err)
		}
		m := &engine.Message{Org: f.org, Topic: name, Payload: text, QoS: 1, From: self(f.org), NeverRefused: true, Paced: paced}
		f.s.Engine.Publish(ctx, m, func(err error) {
			results[i] = err
			done <- struct{}{}
		})
	}
	for range some {
		select {
		case <-done:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	return results, nil
}
