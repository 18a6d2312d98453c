package twin

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/safetext"
	"github.com/keepmq/keepmq/internal/device/jsonata"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// maxActive is how many bytes of schemas the active configuration of a type may have.
const maxActive = 512 << 10

// maxProblems is how many problems a validation lists.
const maxProblems = 100

// parts are a Type with all that it refers to.
type parts struct {
	Type
	items map[Kind]map[string]Item
	seen  map[string]string // of things: the schema of each part, of which the type is none
}

// gather reads the draft of a type with all that it refers to.
func gather(ctx context.Context, tx *store.Tx, org auth.OrgID, typ string) (parts, error) {
	t, err := readType(ctx, tx, org, typ, false)
	p := parts{Type: t, items: map[Kind]map[string]Item{}}
	if err != nil {
		return p, err
	}
	if t.Thing != nil {
		err = p.compose(ctx, tx, org)
	}
	if t.Physical != "" {
		err = p.add(ctx, tx, org, Physical, t.Physical)
	}
	for _, id := range t.Logical {
		if err == nil {
			err = p.add(ctx, tx, org, Logical, id)
		}
		if err == nil {
			const q = `SELECT ` + draftColumns + ` FROM twin_draft WHERE org = $1 AND kind = $2 AND parent = $3`
			err = store.Each(ctx, tx, func(rows *sql.Rows) error {
				r, err := scanItem(rows)
				p.put(Rule, r)
				return err
			}, q, org, Rule, id)
		}
	}
	return p, err
}

func (p *parts) put(k Kind, i Item) {
	if p.items[k] == nil {
		p.items[k] = map[string]Item{}
	}
	p.items[k][i.ID] = i
}

func (p *parts) add(ctx context.Context, tx *store.Tx, org auth.OrgID, k Kind, id string) error {
	if _, ok := p.items[k][id]; ok {
		return nil
	}
	i, err := readDraft(ctx, tx, org, k, id)
	if err != nil {
		return err
	}
	p.put(k, i)
	for kind, ids := range i.refers(k) {
		for _, id := range ids {
			if err := p.add(ctx, tx, org, kind, id); err != nil {
				return err
			}
		}
	}
	return nil
}

// rules returns those of a logical interface, by id.
func (p *parts) rules(logical string) (all []Item) {
	for _, id := range slices.Sorted(maps.Keys(p.items[Rule])) {
		if r := p.items[Rule][id]; r.Interface == logical {
			all = append(all, r)
		}
	}
	return all
}

// problems returns why p cannot be active, in sentences; none: it can. It stops listing
// after more than maxProblems. It also returns the estimated memory of the compiled type.
func (p *parts) problems() (all []string, memory int) {
	add := func(format string, args ...any) {
		if len(all) <= maxProblems {
			all = append(all, fmt.Sprintf(format, args...))
		}
	}
	m, err := p.compiled(0, everyView, maxTypeMemory)
	if errors.Is(err, errTypeMemory) {
		add("The type is too large: %v.", err)
		return all, 0
	}
	if err == nil { // other errors are described below
		memory = m.size
	}
	size := 0
	for _, i := range p.items[Schema] {
		size += len(i.Content)
	}
	if size > maxActive {
		add("The schemas of a type may have %d bytes together.", maxActive)
	}
	events := p.events(add)
	if len(p.Mappings) == 0 {
		add("The type has no mappings.")
	}
	for _, id := range p.Logical {
		li := p.items[Logical][id]
		form, err := compile(p.items[Schema][li.Schema].Content)
		if err != nil {
			add("The schema of logical interface %s cannot be used.", safetext.Quote(li.Name))
			continue
		}
		if err := form.fits(form.initial()); err != nil {
			add("The defaults in the schema of logical interface %s do not fit it: %v.", safetext.Quote(li.Name), err)
		}
		wrong := func(where, text string, known map[string]*schema) {
			x, err := jsonata.Compile(text, variables...)
			if err != nil {
				return // it was compiled when it was written
			}
			for _, path := range x.Paths() {
				if s := known[path.Variable]; s != nil && !s.has(path.Names) {
					add("%s reads $%s.%s, which its schema does not have.", where, path.Variable, join(path.Names))
				}
			}
		}
		if i := p.mapping(id); i >= 0 {
			m := p.Mappings[i].Events
			for _, event := range slices.Sorted(maps.Keys(m)) {
				if events[event] == nil {
					if p.Thing != nil {
						add("There are mappings for part %q, which the schema of the thing type does not have.", event)
					} else {
						add("There are mappings for event %q, which the physical interface does not have.", event)
					}
					continue
				}
				for _, name := range slices.Sorted(maps.Keys(m[event])) {
					if !form.has([]string{name}) {
						add("There is a mapping for property %q, which logical interface %s does not have.", name, safetext.Quote(li.Name))
					}
					wrong(fmt.Sprintf("The mapping for property %q of event %q", name, event), m[event][name], map[string]*schema{"event": events[event], "state": form})
				}
			}
		}
		for _, r := range p.rules(id) {
			wrong("Rule "+safetext.Quote(r.Name), r.Condition, map[string]*schema{"state": form})
		}
	}
	return all, memory
}

// events returns the forms of what the states of p follow from.
func (p *parts) events(add func(string, ...any)) map[string]*schema {
	if p.Thing != nil {
		return p.partEvents(add)
	}
	if p.Physical == "" {
		add("The device type has no physical interface.")
	}
	events := map[string]*schema{}
	for _, e := range p.items[Physical][p.Physical].Events {
		if s, err := parseSchema(p.items[Schema][p.items[EventType][e.Type].Schema].Content); err == nil {
			events[e.ID] = s
		}
	}
	return events
}

func join(names []string) string {
	s := ""
	for i, n := range names {
		if i > 0 {
			s += "."
		}
		s += n
	}
	return safetext.Bytes(s, maxQuoted)
}

// typesOf returns the device types that have a logical interface, as drafts or active.
func typesOf(ctx context.Context, tx *store.Tx, org auth.OrgID, logical string, active bool) (all []string, err error) {
	if !active {
		err = eachType(ctx, tx, org, func(t Type) error {
			if slices.Contains(t.Logical, logical) {
				all = append(all, t.Type)
			}
			return nil
		})
		return all, err
	}
	const q = `SELECT type FROM twin_part WHERE org = $1 AND kind = $2 AND id = $3 ORDER BY type`
	err = store.Each(ctx, tx, func(rows *sql.Rows) error {
		var t string
		err := rows.Scan(&t)
		all = append(all, t)
		return err
	}, q, org, Logical, logical)
	return all, err
}

// A Target is what a configuration is of: a device type, or all that have a logical
// interface.
type Target struct{ Type, Logical string }

func (t Target) types(ctx context.Context, tx *store.Tx, org auth.OrgID, active bool) ([]string, error) {
	if t.Logical == "" {
		return []string{t.Type}, nil
	}
	if !active {
		if _, err := readDraft(ctx, tx, org, Logical, t.Logical); err != nil {
			return nil, err
		}
	}
	return typesOf(ctx, tx, org, t.Logical, active)
}

// Validate returns what keeps the draft of t from being active; nothing: it can be.
func (s *Service) Validate(ctx context.Context, a iam.Actor, org auth.OrgID, t Target) (all []string, err error) {
	err = s.view(ctx, a, org, func(ctx context.Context, tx *store.Tx) error {
		all = nil
		types, err := t.types(ctx, tx, org, false)
		for _, typ := range types {
			p, err := gather(ctx, tx, org, typ)
			if err != nil {
				return err
			}
			problems, _ := p.problems()
			all = append(all, problems...)
			if len(all) > maxProblems {
				all = append(all[:maxProblems], "There are more problems. Correct these, and validate again.")
				break
			}
		}
		return err
	})
	return all, err
}

// Activate lets the draft of t hold. When it returns, events count that come from then
// on. Of what was known about devices, that stays which fits the new schemas.
func (s *Service) Activate(ctx context.Context, a iam.Actor, org auth.OrgID, t Target) error {
	target := t.Type + t.Logical
	err := s.change(ctx, a, org, "interfaces.activate", safetext.Bytes(target, maxQuoted), func(ctx context.Context, tx *store.Tx) (map[string]any, error) {
		types, err := t.types(ctx, tx, org, false)
		if err != nil {
			return nil, err
		}
		if len(types) == 0 {
			return nil, errs.E(errs.Conflict, "no type has this logical interface")
		}
		used, err := s.activeMemory(ctx, tx, org, types)
		if err != nil {
			return nil, err
		}
		for _, typ := range types {
			p, err := gather(ctx, tx, org, typ)
			if err != nil {
				return nil, err
			}
			wrong, memory := p.problems()
			if len(wrong) > 0 {
				return nil, errs.E(errs.Invalid, "%s cannot be activated: %s", called(typ), wrong[0])
			}
			used += memory
			if used > maxOrgMemory {
				return nil, errs.E(errs.Invalid, "%s cannot be activated: all active types together may take %d MiB of memory; deactivate some, or %s",
					called(typ), maxOrgMemory>>20, useLess)
			}
			if err := s.activate(ctx, tx, org, typ, p); err != nil {
				return nil, err
			}
		}
		return map[string]any{"types": types}, nil
	})
	if err == nil {
		s.supervisor.Sync(ctx)
	}
	return err
}

func (s *Service) activate(ctx context.Context, tx *store.Tx, org auth.OrgID, typ string, p parts) error {
	now := s.now().UnixMicro()
	text, err := json.Marshal(p.Type)
	if err != nil {
		return fmt.Errorf("encode device type: %w", err)
	}
	if _, err := tx.ExecContext(ctx, `UPDATE twin_model SET active = $3, activated_at = $4 WHERE org = $1 AND type = $2`, org, typ, string(text), now); err != nil {
		return fmt.Errorf("activate device type: %w", err)
	}
	if _, err := tx.ExecContext(ctx, `DELETE FROM twin_part WHERE org = $1 AND type = $2`, org, typ); err != nil {
		return fmt.Errorf("replace what was active: %w", err)
	}
	for k, all := range p.items {
		for _, i := range all {
			body, err := json.Marshal(i)
			if err != nil {
				return fmt.Errorf("encode: %w", err)
			}
			const q = `INSERT INTO twin_part (org, type, kind, id, name, parent, body, content, activated_at) VALUES ($1, $2, $3, $4, $5, $6, $7, $8, $9)`
			if _, err := tx.ExecContext(ctx, q, org, typ, k, i.ID, i.Name, i.Interface, string(body), i.Content, now); err != nil {
				return fmt.Errorf("activate %v: %w", k, err)
			}
		}
	}
	return nil
}

// Deactivate ends what is active of t. The states of its devices go with it.
func (s *Service) Deactivate(ctx context.Context, a iam.Actor, org auth.OrgID, t Target) error {
	err := s.change(ctx, a, org, "interfaces.deactivate", safetext.Bytes(t.Type+t.Logical, maxQuoted), func(ctx context.Context, tx *store.Tx) (map[string]any, error) {
		types, err := t.types(ctx, tx, org, true)
		if err != nil {
			return nil, err
		}
		none := errs.E(errs.NotFound, "nothing of this is active")
		for _, typ := range types {
			res, err := tx.ExecContext(ctx, `UPDATE twin_model SET active = '', activated_at = 0 WHERE org = $1 AND type = $2 AND active <> ''`, org, typ)
			if err := store.Found(res, err, none); err != nil {
				return nil, err
			}
			for _, table := range []string{"twin_part", "twin_state", "thing_state"} {
				if _, err := tx.ExecContext(ctx, `DELETE FROM `+table+` WHERE org = $1 AND type = $2`, org, typ); err != nil {
					return nil, fmt.Errorf("delete what was active: %w", err)
				}
			}
		}
		if len(types) == 0 {
			err = none
		}
		return map[string]any{"types": types}, err
	})
	if err == nil {
		s.supervisor.Sync(ctx)
	}
	return err
}

// A Difference is a part of which the draft is not what is active.
type Difference struct {
	Kind Kind   `json:"type"`
	ID   string `json:"id"`
	Name string `json:"name"`
	Is   string `json:"difference"` // "added", "changed" or "removed"
}

// Differences returns what of t would be another if its draft were activated.
func (s *Service) Differences(ctx context.Context, a iam.Actor, org auth.OrgID, t Target) (all []Difference, err error) {
	err = s.view(ctx, a, org, func(ctx context.Context, tx *store.Tx) error {
		all = nil
		types, err := t.types(ctx, tx, org, false)
		for _, typ := range types {
			some, err := differences(ctx, tx, org, typ)
			if err != nil {
				return err
			}
			all = append(all, some...)
		}
		return err
	})
	return all, err
}

func differences(ctx context.Context, tx *store.Tx, org auth.OrgID, typ string) (all []Difference, err error) {
	draft, err := gather(ctx, tx, org, typ)
	if err != nil {
		return nil, err
	}
	active, err := readActive(ctx, tx, org, typ)
	if err != nil {
		return nil, err
	}
	if !reflect.DeepEqual(draft.Type, active.Type) {
		kind := Kind("device_type")
		if draft.Thing != nil {
			kind = "thing_type"
		}
		all = append(all, Difference{kind, strings.TrimPrefix(typ, thingPrefix), strings.TrimPrefix(typ, thingPrefix), "changed"})
	}
	for _, k := range []Kind{Schema, EventType, Physical, Logical, Rule} {
		ids := maps.Clone(draft.items[k])
		if ids == nil {
			ids = map[string]Item{}
		}
		maps.Copy(ids, active.items[k])
		for _, id := range slices.Sorted(maps.Keys(ids)) {
			is, ok := draft.items[k][id]
			was, had := active.items[k][id]
			switch {
			case !had:
				all = append(all, Difference{k, id, is.Name, "added"})
			case !ok:
				all = append(all, Difference{k, id, was.Name, "removed"})
			case !reflect.DeepEqual(is, was):
				all = append(all, Difference{k, id, is.Name, "changed"})
			}
		}
	}
	return all, nil
}

// readActive reads what is active of a device type.
func readActive(ctx context.Context, tx *store.Tx, org auth.OrgID, typ string) (parts, error) {
	t, err := readType(ctx, tx, org, typ, true)
	p := parts{Type: t, items: map[Kind]map[string]Item{}}
	if err != nil {
		return p, err
	}
	const q = `SELECT kind, body, content FROM twin_part WHERE org = $1 AND type = $2`
	err = store.Each(ctx, tx, func(rows *sql.Rows) error {
		var k Kind
		i, err := scanItem(store.ScanFunc(func(to ...any) error { return rows.Scan(append([]any{&k}, to...)...) }))
		p.put(k, i)
		return err
	}, q, org, typ)
	return p, err
}

func everyView(Item) bool { return true }

// compiled returns p as a model, of which views are left out that only does not choose.
// It stops with errTypeMemory beyond limit bytes. What is active already has no limit.
func (p *parts) compiled(activated int64, only func(Item) bool, limit int) (*model, error) {
	m := &model{activated: activated, thing: p.Thing}
	for _, id := range p.Logical {
		li := p.items[Logical][id]
		if !only(li) {
			continue
		}
		v, err := newView(&p.Type, li, p.items[Schema][li.Schema].Content, p.rules(id))
		if err != nil {
			return nil, fmt.Errorf("logical interface %s: %w", id, err)
		}
		v.activated = activated
		m.views = append(m.views, v)
		m.size += v.size
		if m.size > limit {
			return nil, errTypeMemory
		}
	}
	return m, nil
}
