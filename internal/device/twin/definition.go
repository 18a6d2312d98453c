package twin

import (
	"context"
	"database/sql"
	"encoding/hex"
	"encoding/json"
	"math"
	"slices"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// The kinds of definitions that are not Items.
const (
	kindType  = "type"
	kindThing = "thing"
)

var itemKinds = []Kind{Schema, EventType, Physical, Logical, Rule}

// A Definition is an Item, a Type or a Thing in one form, for moving it to another server.
type Definition struct {
	Kind string
	ID   string // of a thing: TYPE:ID
	Body json.RawMessage
}

type itemBody struct {
	Item
	Content string `json:"content,omitempty"`
}

type typeBody struct {
	Type
	Active bool `json:"active"`
}

type thingBody struct {
	Thing
	Parts map[string]Part `json:"parts"`
}

// Definitions returns an organisation's drafts and things, each after those that it refers to.
func (s *Service) Definitions(ctx context.Context, a iam.Actor, org auth.OrgID) (all []Definition, err error) {
	add := func(kind, id string, body any) error {
		text, err := json.Marshal(body)
		all = append(all, Definition{kind, id, text})
		return err
	}
	var types []typeBody
	err = s.view(ctx, a, org, func(ctx context.Context, tx *store.Tx) (err error) {
		all = nil
		for _, kind := range itemKinds {
			const q = `SELECT ` + draftColumns + ` FROM twin_draft WHERE org = $1 AND kind = $2 ORDER BY id`
			err := store.Each(ctx, tx, func(rows *sql.Rows) error {
				item, err := scanItem(rows)
				if err != nil {
					return err
				}
				return add(string(kind), item.ID, itemBody{item, item.Content})
			}, q, org, kind)
			if err != nil {
				return err
			}
		}
		types, err = readTypeBodies(ctx, tx, org)
		return err
	})
	if err != nil {
		return nil, err
	}
	var things []Thing
	for _, t := range types {
		if err := add(kindType, t.Type.Type, t); err != nil {
			return nil, err
		}
		if id, ok := ThingID(t.Type.Type); ok {
			some, _, err := s.Things(ctx, a, org, id, "", math.MaxInt32-1)
			if err != nil {
				return nil, err
			}
			things = append(things, some...)
		}
	}
	for _, t := range things {
		if err := add(kindThing, t.Type+":"+t.ID, thingBody{t, t.Parts}); err != nil {
			return nil, err
		}
	}
	return all, nil
}

// readTypeBodies returns the device types, and then the thing types in the order of their activation.
// A thing type can only be activated after the types of its parts.
func readTypeBodies(ctx context.Context, tx *store.Tx, org auth.OrgID) ([]typeBody, error) {
	const q = `SELECT type, draft, active <> '' FROM twin_model WHERE org = $1 AND draft <> ''
		ORDER BY device_type IS NULL, COALESCE(activated_at, 0), type`
	return store.List(ctx, tx, func(t *typeBody, row store.Scanner) error {
		var draft string
		if err := row.Scan(&t.Type.Type, &draft, &t.Active); err != nil {
			return err
		}
		return json.Unmarshal([]byte(draft), &t.Type)
	}, q, org)
}

// Define creates a definition that Definitions has returned on another server, with the same id. A type that was
// active there is activated as its draft says.
func (s *Service) Define(ctx context.Context, a iam.Actor, org auth.OrgID, d Definition) error {
	switch {
	case d.Kind == kindType:
		return s.defineType(ctx, a, org, d)
	case d.Kind == kindThing:
		var body thingBody
		if err := d.decode(&body); err != nil {
			return err
		}
		thing := body.Thing
		thing.Parts = body.Parts
		thing.Type, thing.ID = auth.Principal{ID: d.ID}.TypeAndID()
		_, err := s.CreateThing(ctx, a, org, thing)
		return err
	case slices.Contains(itemKinds, Kind(d.Kind)):
		return s.defineItem(ctx, a, org, d)
	}
	return errs.E(errs.Invalid, "kind must be schema, event_type, physical, logical, rule, type or thing")
}

func (d Definition) decode(body any) error {
	if err := json.Unmarshal(d.Body, body); err != nil {
		return errs.E(errs.Invalid, "definition must be a JSON object as the list of definitions has it")
	}
	return nil
}

func (s *Service) defineItem(ctx context.Context, a iam.Actor, org auth.OrgID, d Definition) error {
	var body itemBody
	if err := d.decode(&body); err != nil {
		return err
	}
	if _, err := hex.DecodeString(d.ID); err != nil || len(d.ID) != len(newID(s.now())) {
		return errs.E(errs.Invalid, "id must have 24 hexadecimal digits")
	}
	item := body.Item
	item.ID, item.Content = d.ID, body.Content
	_, err := s.create(ctx, a, org, Kind(d.Kind), item)
	return err
}

func (s *Service) defineType(ctx context.Context, a iam.Actor, org auth.OrgID, d Definition) error {
	var body typeBody
	if err := d.decode(&body); err != nil {
		return err
	}
	if id, ok := ThingID(d.ID); ok && body.Thing != nil {
		if _, err := s.CreateThingType(ctx, a, org, id, *body.Thing); err != nil {
			return err
		}
	}
	if body.Physical != "" {
		if _, err := s.SetPhysical(ctx, a, org, d.ID, body.Physical); err != nil {
			return err
		}
	}
	for _, id := range body.Logical {
		if _, err := s.AddLogical(ctx, a, org, d.ID, id); err != nil {
			return err
		}
	}
	for _, m := range body.Mappings {
		if _, err := s.PutMapping(ctx, a, org, d.ID, m, false); err != nil {
			return err
		}
	}
	if !body.Active {
		return nil
	}
	return s.Activate(ctx, a, org, Target{Type: d.ID})
}
