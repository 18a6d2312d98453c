package twin

import (
	"cmp"
	"context"
	"database/sql"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/safetext"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// Limits of things.
const (
	maxThingTypes = 1000
	maxMetadata   = 8 << 10 // bytes of what programs keep about one
)

// thingPrefix is before the id of a type of things wherever a type is named: no id of a
// device type has a slash.
const thingPrefix = "thing/"

// OfThings returns how a type of things is named, where a device type can be, too.
func OfThings(id string) string { return thingPrefix + id }

// ThingID returns the id of a type of things, or that typ is none.
func ThingID(typ string) (id string, ok bool) { return strings.CutPrefix(typ, thingPrefix) }

func isThing(typ string) bool { return strings.HasPrefix(typ, thingPrefix) }

// called says what a type is, for people.
func called(typ string) string {
	if id, ok := ThingID(typ); ok {
		return fmt.Sprintf("thing type %q", safetext.Bytes(id, maxQuoted))
	}
	return fmt.Sprintf("device type %q", safetext.Bytes(typ, maxQuoted))
}

// A ThingType is what a Type of things has that one of devices has not. Its schema says
// what things are made of: the name of each part, and by "$logicalInterfaceRef" as what
// it is seen, which is the id or the other name of a logical interface.
type ThingType struct {
	Name        string          `json:"name"`
	Description string          `json:"description,omitempty"`
	Schema      string          `json:"schema"`
	Metadata    json.RawMessage `json:"metadata,omitempty"` // a JSON object
	Made

	// Parts has the id of the logical interface of each part. It is worked out when the
	// type is activated.
	Parts map[string]string `json:"parts,omitempty"`
}

func (t *ThingType) check(ctx context.Context, tx *store.Tx, org auth.OrgID) error {
	named := Item{Name: t.Name, Description: t.Description}
	if err := named.check(EventType); err != nil {
		return err
	}
	if err := checkMetadata(t.Metadata); err != nil {
		return err
	}
	if _, err := readDraft(ctx, tx, org, Schema, t.Schema); errs.CodeOf(err) == errs.NotFound {
		return errs.E(errs.Invalid, "there is no schema %q", safetext.Bytes(t.Schema, maxQuoted))
	} else if err != nil {
		return err
	}
	return nil
}

func checkMetadata(m json.RawMessage) error {
	var object map[string]any
	if len(m) > maxMetadata || m != nil && (json.Unmarshal(m, &object) != nil || object == nil) {
		return errs.E(errs.Invalid, "metadata must be a JSON object of at most %d bytes", maxMetadata)
	}
	return nil
}

// CreateThingType makes a type of things, as a draft.
func (s *Service) CreateThingType(ctx context.Context, a iam.Actor, org auth.OrgID, id string, t ThingType) (Type, error) {
	made := Type{Type: OfThings(id), Thing: &t}
	if err := auth.CheckName("id", id); err != nil {
		return made, err
	}
	t.Made, t.Parts = Made{}, nil
	t.by(a, s.now())
	return made, s.change(ctx, a, org, "thing_type.create", id, func(ctx context.Context, tx *store.Tx) (map[string]any, error) {
		if err := t.check(ctx, tx, org); err != nil {
			return nil, err
		}
		var n int
		if err := tx.QueryRowContext(ctx, `SELECT COUNT(*) FROM twin_model WHERE org = $1 AND device_type IS NULL`, org).Scan(&n); err != nil {
			return nil, fmt.Errorf("count thing types: %w", err)
		}
		if n >= maxThingTypes {
			return nil, errs.E(errs.Exhausted, "an organisation may have %d thing types", maxThingTypes)
		}
		text, err := json.Marshal(made)
		if err != nil {
			return nil, fmt.Errorf("encode thing type: %w", err)
		}
		_, err = tx.ExecContext(ctx, `INSERT INTO twin_model (org, type, draft) VALUES ($1, $2, $3)`, org, made.Type, string(text))
		if store.IsUnique(err) {
			err = errs.E(errs.Conflict, "%s exists", called(made.Type))
		}
		return made.said(), errs.While("write thing type", err)
	})
}

// UpdateThingType changes what is said about a type of things.
func (s *Service) UpdateThingType(ctx context.Context, a iam.Actor, org auth.OrgID, id string, change func(*ThingType)) (t Type, err error) {
	err = s.changeType(ctx, a, org, OfThings(id), func(ctx context.Context, tx *store.Tx, now *Type) error {
		made := now.Thing.Made
		change(now.Thing)
		now.Thing.Made, now.Thing.Parts = made, nil
		now.Thing.by(a, s.now())
		t = *now
		return now.Thing.check(ctx, tx, org)
	})
	return t, err
}

// DeleteThingType deletes a type of things of which nothing is active, and no thing there.
func (s *Service) DeleteThingType(ctx context.Context, a iam.Actor, org auth.OrgID, id string) error {
	typ := OfThings(id)
	return s.change(ctx, a, org, "thing_type.delete", safetext.Bytes(id, maxQuoted), func(ctx context.Context, tx *store.Tx) (map[string]any, error) {
		t, err := readType(ctx, tx, org, typ, false)
		if err != nil {
			return nil, err
		}
		var used bool
		const q = `SELECT EXISTS (SELECT 1 FROM thing WHERE org = $1 AND type = $2) OR EXISTS (SELECT 1 FROM twin_model WHERE org = $1 AND type = $2 AND active <> '')`
		if err := tx.QueryRowContext(ctx, q, org, typ).Scan(&used); err != nil {
			return nil, fmt.Errorf("look for things: %w", err)
		}
		if used {
			return nil, errs.E(errs.Conflict, "%s is active or has things; delete these and deactivate it first", called(typ))
		}
		_, err = tx.ExecContext(ctx, `DELETE FROM twin_model WHERE org = $1 AND type = $2`, org, typ)
		return t.said(), errs.While("delete thing type", err)
	})
}

// ThingTypes returns all types of things by id: the drafts, or those that are active.
func (s *Service) ThingTypes(ctx context.Context, a iam.Actor, org auth.OrgID, active bool) (all []Type, err error) {
	column := "draft"
	if active {
		column = "active"
	}
	err = s.view(ctx, a, org, func(ctx context.Context, tx *store.Tx) (err error) {
		q := `SELECT type, ` + column + ` FROM twin_model WHERE org = $1 AND device_type IS NULL AND ` + column + ` <> '' ORDER BY type`
		all, err = store.List(ctx, tx, func(t *Type, row store.Scanner) error {
			var text string
			if err := row.Scan(&t.Type, &text); err != nil {
				return err
			}
			return json.Unmarshal([]byte(text), t)
		}, q, org)
		return err
	})
	slices.SortFunc(all, func(a, b Type) int { return cmp.Compare(a.Type, b.Type) }) // as here, whatever the database's language
	return all, err
}

// ThingType returns one type of things.
func (s *Service) ThingType(ctx context.Context, a iam.Actor, org auth.OrgID, id string, active bool) (Type, error) {
	t, err := s.DeviceType(ctx, a, org, OfThings(id), active)
	if err == nil && t.Thing == nil {
		err = errs.E(errs.NotFound, "%s is not active", called(t.Type))
	}
	return t, err
}

// composition reads of a schema what things are made of: for each part, what it refers to.
func composition(content string) (map[string]string, error) {
	var s struct {
		Properties map[string]struct {
			Ref string `json:"$logicalInterfaceRef"`
		} `json:"properties"`
	}
	if err := json.Unmarshal([]byte(content), &s); err != nil {
		return nil, fmt.Errorf("read what things are made of: %w", err)
	}
	parts := make(map[string]string, len(s.Properties))
	for name, p := range s.Properties {
		parts[name] = p.Ref
	}
	return parts, nil
}

// compose finds the logical interfaces as which the parts of things are seen. Of one
// that is not there, the id is "".
func (p *parts) compose(ctx context.Context, tx *store.Tx, org auth.OrgID) error {
	t := *p.Thing
	p.Thing = &t
	if err := p.add(ctx, tx, org, Schema, t.Schema); err != nil {
		return err
	}
	refs, err := composition(p.items[Schema][t.Schema].Content)
	if err != nil {
		return err
	}
	t.Parts, p.seen = make(map[string]string, len(refs)), map[string]string{}
	schemas := map[string]string{} // by part
	for name := range refs {
		t.Parts[name] = ""
	}
	const q = `SELECT ` + draftColumns + ` FROM twin_draft WHERE org = $1 AND kind = $2`
	err = store.Each(ctx, tx, func(rows *sql.Rows) error {
		i, err := scanItem(rows)
		for name, ref := range refs {
			if ref != "" && (ref == i.ID || ref == i.Alias) {
				t.Parts[name], schemas[name] = i.ID, i.Schema
			}
		}
		return err
	}, q, org, Logical)
	for name, id := range schemas {
		if err != nil {
			return err
		}
		var form Item
		form, err = readDraft(ctx, tx, org, Schema, id)
		p.seen[name] = form.Content
	}
	return err
}

// partEvents returns, for each part of a thing, the form of what it tells: its state.
func (p *parts) partEvents(add func(string, ...any)) map[string]*schema {
	events := map[string]*schema{}
	if len(p.Thing.Parts) == 0 {
		add("The schema of the thing type has no properties, which are the parts of things.")
	}
	for _, name := range slices.Sorted(maps.Keys(p.Thing.Parts)) {
		form, err := parseSchema(p.seen[name])
		if p.Thing.Parts[name] == "" || err != nil {
			add("The part %q needs a $logicalInterfaceRef that is the id or alias of a logical interface.", name)
			continue
		}
		events[name] = form
	}
	return events
}
