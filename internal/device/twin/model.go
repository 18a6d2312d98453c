package twin

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/keepmq/keepmq/internal/base/safeschema"
	"github.com/keepmq/keepmq/internal/device/jsonata"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// Limits of values.
const (
	maxEvent = 128 << 10 // bytes of an event
	maxState = 32 << 10  // bytes of a state, as JSON
	maxDepth = 32        // of values in values in a state
	maxFits  = 50_000    // parts of a schema times values of a state that are compared with them
)

var errTooManyValues = errors.New("the state has too many values for a schema of this size")

// A model is what is active of a type, compiled.
type model struct {
	activated int64
	views     []*view
	thing     *ThingType // nil: it is one of devices
	size      int        // estimated bytes of memory
}

// A view is one logical interface of a device type.
type view struct {
	id, alias string
	activated int64
	notify    Notify
	form      *schema
	events    map[string][]property
	rules     []rule
	size      int // estimated bytes of memory
}

// A property of a state, and the expression that it follows from.
type property struct {
	name string
	from *jsonata.Expression
}

// newView compiles a logical interface of a Type, with its schema and rules.
func newView(t *Type, li Item, schema string, rules []Item) (*view, error) {
	form, err := compile(schema)
	if err != nil {
		return nil, err
	}
	v := &view{id: li.ID, alias: li.Alias, notify: Never, form: form, events: map[string][]property{}, size: form.Size}
	if i := t.mapping(li.ID); i >= 0 {
		v.notify = t.Mappings[i].Notify
		for event, properties := range t.Mappings[i].Events {
			for _, name := range slices.Sorted(maps.Keys(properties)) {
				x, err := jsonata.Compile(properties[name], variables...)
				if err != nil {
					return nil, fmt.Errorf("property %q: %w", name, err)
				}
				v.events[event] = append(v.events[event], property{name, x})
				v.size += x.Size()
			}
		}
	}
	for _, r := range rules {
		x, err := jsonata.Compile(r.Condition, "state", "instance")
		if err != nil {
			return nil, fmt.Errorf("rule %s: %w", r.ID, err)
		}
		v.rules = append(v.rules, rule{r.ID, x, r.When})
		v.size += x.Size()
	}
	return v, nil
}

// A State is what is known about a device, as one logical interface has it.
type State struct {
	Values  map[string]any
	Event   time.Time // when the last event came that it follows from
	Changed time.Time // when it was another the last time

	rules map[string]memory
	size  int // of Values as JSON, where it was worked out
}

// initial is the state of a device of which nothing was heard since a configuration
// was activated.
func (v *view) initial() State {
	at := store.FromMicros(v.activated)
	return State{Values: v.form.initial(), Event: at, Changed: at}
}

// next returns the state after an event, which sets all of its properties or none, and
// whether it is another.
func (v *view) next(b *jsonata.Budget, before State, event string, values map[string]any, now time.Time) (after State, changed bool, err error) {
	after = State{Values: maps.Clone(before.Values), Event: now, Changed: before.Changed, rules: before.rules}
	for _, p := range v.events[event] {
		x, err := p.from.Eval(b, values)
		if err == nil && x == any(jsonata.Nothing{}) {
			err = errors.New("the expression yields nothing")
		}
		if err != nil {
			return before, false, fmt.Errorf("property %q: %w", p.name, err)
		}
		after.Values[p.name] = x
	}
	n, depth := safeschema.Measure(after.Values)
	if depth > maxDepth {
		return before, false, fmt.Errorf("the state is nested more than %d deep", maxDepth)
	}
	if n*v.form.Weight > maxFits {
		return before, false, errTooManyValues
	}
	was, err := json.Marshal(before.Values)
	if err != nil {
		return before, false, err
	}
	is, err := json.Marshal(after.Values)
	if err != nil {
		return before, false, err
	}
	if len(is) > maxState {
		return before, false, fmt.Errorf("the state has more than %d bytes", maxState)
	}
	after.size = len(is)
	if string(is) == string(was) {
		return after, false, nil
	}
	after.Changed = now
	if err := v.form.fits(after.Values); err != nil {
		return before, false, fmt.Errorf("the state does not have the form of its interface: %w", err)
	}
	return after, true, nil
}

// apply makes an event into the next state of a device, and into what is to be told. It
// reports whether the state is another.
func (v *view) apply(b *jsonata.Budget, d device, before State, event string, payload any, now time.Time) (State, bool, []notice) {
	after, changed, err := v.next(b, before, event, map[string]any{"event": payload, "state": before.Values, "instance": d.instance}, now)
	if err != nil {
		return before, false, []notice{d.failed(v, event, err, now)}
	}
	var all []notice
	if v.notify == OnEvent || v.notify == OnChange && changed {
		all = d.tell(v, after)
	}
	memories := make(map[string]memory, len(v.rules)) // those of rules that are gone are forgotten
	for i := range v.rules {
		r := &v.rules[i]
		holds, err := r.holds(b, after.Values, d.instance)
		if err != nil {
			all = append(all, d.ruleFailed(v, r, after, err))
		}
		m, tell := r.when.note(before.rules[r.id], holds, now.UnixMicro())
		memories[r.id] = m
		if tell {
			all = append(all, d.trigger(v, r, after))
		}
	}
	after.rules = memories
	return after, changed, all
}

// again is what was to be told when s was made, for when nobody knows whether it was.
func (v *view) again(d device, s State) (all []notice) {
	if v.notify == OnEvent || v.notify == OnChange && s.Changed.Equal(s.Event) {
		all = d.tell(v, s)
	}
	for i := range v.rules {
		if s.rules[v.rules[i].id].Told == s.Event.UnixMicro() {
			all = append(all, d.trigger(v, &v.rules[i], s))
		}
	}
	return all
}
