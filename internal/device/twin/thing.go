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
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/quota"
	"github.com/keepmq/keepmq/internal/storage/sealed"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// An event of a device changes the states of the things that it is part of, of those that
// these are part of, and so on. These bounds keep one event from changing many.
const (
	maxWholes = 5 // things that a device, or a thing, can be part of
	maxLevels = 3 // of things in things
	maxParts  = 50
)

// A Part is a device, or a thing, that a thing is made of.
type Part struct {
	Kind string `json:"type"` // "device" or "thing"
	Type string `json:"typeId"`
	ID   string `json:"id"`
}

// A Thing is made of parts, whose states its own follows. It is stored as JSON, without
// its parts.
type Thing struct {
	Type        string          `json:"-"` // without the prefix
	ID          string          `json:"-"`
	Name        string          `json:"name,omitempty"`
	Description string          `json:"description,omitempty"`
	Metadata    json.RawMessage `json:"metadata,omitempty"` // a JSON object
	Parts       map[string]Part `json:"-"`
	Made
}

func noThing(id string) error {
	return errs.E(errs.NotFound, "thing %q not found", safetext.Bytes(id, maxQuoted))
}

func (t *Thing) check() error {
	if !plain(t.Name, maxName) || !plain(t.Description, maxDescription) {
		return errs.E(errs.Invalid, "the name must have at most %d characters, the description %d, and no control characters", maxName, maxDescription)
	}
	if len(t.Parts) > maxParts {
		return errs.E(errs.Exhausted, "a thing can have %d parts", maxParts)
	}
	return checkMetadata(t.Metadata)
}

// changeThing runs fn for who may change devices, and all of them: a thing tells about
// each of its parts.
func (s *Service) changeThing(ctx context.Context, a iam.Actor, org auth.OrgID, action string, t *Thing, fn func(context.Context, *store.Tx) error) error {
	ctx, _, err := s.Devices.Reach(ctx, a, org, rbac.DeviceWrite, rbac.WholeOrg)
	if err != nil {
		return err
	}
	return outage.Wrap(s.DB.Update(ctx, func(tx *store.Tx) error {
		if err := fn(ctx, tx); err != nil {
			return err
		}
		parts := map[string]any{}
		for name, p := range t.Parts {
			parts[name] = p.Kind + " " + p.Type + ":" + p.ID
		}
		return a.Record(ctx, tx, org, action, safetext.Bytes(t.Type, maxQuoted)+":"+safetext.Bytes(t.ID, maxQuoted), map[string]any{"name": t.Name, "parts": parts})
	}))
}

// CreateThing makes a thing of a type that is active. Its state follows from what its
// parts tell from then on.
func (s *Service) CreateThing(ctx context.Context, a iam.Actor, org auth.OrgID, t Thing) (Thing, error) {
	if err := auth.CheckName("thingId", t.ID); err != nil {
		return t, err
	}
	if err := t.check(); err != nil {
		return t, err
	}
	t.Made = Made{}
	t.by(a, s.now())
	limit, err := s.Devices.Limit(ctx, org, quota.OrgThings)
	if err != nil {
		return Thing{}, err
	}
	return t, s.changeThing(ctx, a, org, "thing.create", &t, func(ctx context.Context, tx *store.Tx) error {
		typ, err := readType(ctx, tx, org, OfThings(t.Type), true)
		if err != nil {
			return err
		}
		if typ.Thing == nil {
			return errs.E(errs.Conflict, "%s is not active; activate it first", called(typ.Type))
		}
		var n int64
		if err := tx.QueryRowContext(ctx, countThings, org).Scan(&n); err != nil {
			return fmt.Errorf("count things: %w", err)
		}
		if n >= limit {
			return errs.OverLimit.E(errs.Exhausted, "an organisation may have %d things; raise the limit org.things", limit)
		}
		text, err := json.Marshal(t)
		if err != nil {
			return fmt.Errorf("encode thing: %w", err)
		}
		const insert = `INSERT INTO thing (org, type, id, body, created_at) VALUES ($1, $2, $3, $4, $5)`
		err = sealed.Exec(ctx, tx, insert, org, typ.Type, t.ID, sealed.ThingBody.Arg(string(text), org, typ.Type, t.ID), t.Created.UnixMicro())
		if store.IsUnique(err) {
			return errs.E(errs.Conflict, "thing %q exists", t.ID)
		}
		if err != nil {
			return fmt.Errorf("write thing: %w", err)
		}
		return writeParts(ctx, tx, org, typ, t)
	})
}

// writeParts writes of what t is made.
func writeParts(ctx context.Context, tx *store.Tx, org auth.OrgID, typ Type, t Thing) error {
	if _, err := tx.ExecContext(ctx, `DELETE FROM thing_part WHERE org = $1 AND type = $2 AND thing = $3`, org, typ.Type, t.ID); err != nil {
		return fmt.Errorf("delete parts: %w", err)
	}
	for _, name := range slices.Sorted(maps.Keys(t.Parts)) {
		p := t.Parts[name]
		if _, ok := typ.Thing.Parts[name]; !ok {
			return errs.E(errs.Invalid, "things of this type have no part %q", safetext.Bytes(name, maxQuoted))
		}
		table, of, columns := "device", p.Type, "device_type, device"
		switch p.Kind {
		case "device":
		case "thing":
			table, of, columns = "thing", OfThings(p.Type), "part_type, part"
		default:
			return errs.E(errs.Invalid, "the type of part %q must be device or thing", name)
		}
		q := `INSERT INTO thing_part (org, type, thing, name, ` + columns + `) SELECT org, $2, $3, $4, type, id FROM ` + table + ` WHERE org = $1 AND type = $5 AND id = $6`
		res, err := tx.ExecContext(ctx, q, org, typ.Type, t.ID, name, of, p.ID)
		if err := store.Found(res, err, errs.E(errs.Invalid, "part %q: there is no %s %q of type %q", name,
			p.Kind, safetext.Bytes(p.ID, maxQuoted), safetext.Bytes(p.Type, maxQuoted))); err != nil {
			return err
		}
		wholes, err := wholesOf(ctx, tx, org, of, p.ID)
		if err != nil {
			return err
		}
		if len(wholes) > maxWholes {
			return errs.E(errs.Exhausted, "part %q: a device or thing can be part of %d things", name, maxWholes)
		}
	}
	n, err := levels(ctx, tx, org, typ.Type, t.ID)
	if err == nil && n > maxLevels {
		err = errs.E(errs.Invalid, "things can be nested %d deep, and cannot contain themselves", maxLevels)
	}
	return err
}

// levels returns how many things there are in each other at most, of those that have to
// do with one; a few more than may be stand for any number.
func levels(ctx context.Context, tx *store.Tx, org auth.OrgID, typ, id string) (n int, err error) {
	for _, step := range []string{
		`SELECT p.part_type, p.part, n + 1 FROM thing_part p JOIN reached r ON p.org = $1 AND p.type = r.type AND p.thing = r.thing WHERE p.part IS NOT NULL AND n <= $4`,
		`SELECT p.type, p.thing, n + 1 FROM thing_part p JOIN reached r ON p.org = $1 AND p.part_type = r.type AND p.part = r.thing WHERE n <= $4`,
	} {
		var most int
		q := `WITH RECURSIVE reached (type, thing, n) AS (SELECT CAST($2 AS TEXT), CAST($3 AS TEXT), 1 UNION ` + step + `) SELECT MAX(n) FROM reached`
		if err := tx.QueryRowContext(ctx, q, org, typ, id, maxLevels).Scan(&most); err != nil {
			return 0, fmt.Errorf("count levels of things: %w", err)
		}
		n += most
	}
	return n - 1, nil // the one itself was counted twice
}

// A ref names a thing with its type, and what it is called where it is a part.
type ref struct{ typ, id, name string }

// wholesOf returns the things that a device, or a thing, is part of.
func wholesOf(ctx context.Context, tx *store.Tx, org auth.OrgID, typ, id string) ([]ref, error) {
	where := `device_type = $2 AND device = $3`
	if isThing(typ) {
		where = `part_type = $2 AND part = $3`
	}
	q := `SELECT type, thing, name FROM thing_part WHERE org = $1 AND ` + where + ` ORDER BY type, thing, name`
	return store.List(ctx, tx, func(r *ref, row store.Scanner) error {
		return row.Scan(&r.typ, &r.id, &r.name)
	}, q, org, typ, id)
}

// UpdateThing changes a thing as change says. Its type and id stay.
func (s *Service) UpdateThing(ctx context.Context, a iam.Actor, org auth.OrgID, typ, id string, change func(*Thing)) (t Thing, err error) {
	t = Thing{Type: typ, ID: id}
	err = s.changeThing(ctx, a, org, "thing.update", &t, func(ctx context.Context, tx *store.Tx) error {
		if t, err = readThing(ctx, tx, org, typ, id); err != nil {
			return err
		}
		before := t
		change(&t)
		t.Type, t.ID, t.Made = typ, id, before.Made
		t.by(a, s.now())
		if err := t.check(); err != nil {
			return err
		}
		model, err := readType(ctx, tx, org, OfThings(typ), true)
		if err != nil {
			return err
		}
		if model.Thing == nil {
			return errs.E(errs.Conflict, "%s is not active; activate it first", called(model.Type))
		}
		text, err := json.Marshal(t)
		if err != nil {
			return fmt.Errorf("encode thing: %w", err)
		}
		const update = `UPDATE thing SET body = $4 WHERE org = $1 AND type = $2 AND id = $3`
		if err := sealed.Exec(ctx, tx, update, org, model.Type, id, sealed.ThingBody.Arg(string(text), org, model.Type, id)); err != nil {
			return fmt.Errorf("write thing: %w", err)
		}
		return writeParts(ctx, tx, org, model, t)
	})
	return t, err
}

// DeleteThing deletes a thing, with its states. It is no part of others any more.
func (s *Service) DeleteThing(ctx context.Context, a iam.Actor, org auth.OrgID, typ, id string) error {
	return s.changeThing(ctx, a, org, "thing.delete", &Thing{Type: typ, ID: id}, func(ctx context.Context, tx *store.Tx) error {
		res, err := tx.ExecContext(ctx, `DELETE FROM thing WHERE org = $1 AND type = $2 AND id = $3`, org, OfThings(typ), id)
		return store.Found(res, err, noThing(id))
	})
}

func readThing(ctx context.Context, tx *store.Tx, org auth.OrgID, typ, id string) (Thing, error) {
	t := Thing{Type: typ, ID: id, Parts: map[string]Part{}}
	var body string
	row := sealed.QueryRow(ctx, tx, `SELECT body FROM thing WHERE org = $1 AND type = $2 AND id = $3`, org, OfThings(typ), id)
	if err := row.Scan(sealed.ThingBody.Into(&body, org, OfThings(typ), id)); err != nil {
		return t, store.NoRow(err, noThing(id))
	}
	if err := json.Unmarshal([]byte(body), &t); err != nil {
		return t, fmt.Errorf("read thing: %w", err)
	}
	const q = `SELECT name, COALESCE(device_type, ''), COALESCE(device, ''), COALESCE(part_type, ''), COALESCE(part, '') FROM thing_part WHERE org = $1 AND type = $2 AND thing = $3`
	err := store.Each(ctx, tx, func(rows *sql.Rows) error {
		p := Part{Kind: "device"}
		var name, of, part string
		err := rows.Scan(&name, &p.Type, &p.ID, &of, &part)
		if part != "" {
			p = Part{"thing", of[len(thingPrefix):], part}
		}
		t.Parts[name] = p
		return err
	}, q, org, OfThings(typ), id)
	return t, err
}

// viewThings runs fn for who may see devices, and all of them.
func (s *Service) viewThings(ctx context.Context, a iam.Actor, org auth.OrgID, fn func(context.Context, *store.Tx) error) error {
	ctx, _, err := s.Devices.Reach(ctx, a, org, rbac.DeviceRead, rbac.WholeOrg)
	if err != nil {
		return err
	}
	return outage.Wrap(s.DB.View(ctx, func(tx *store.Tx) error { return fn(ctx, tx) }))
}

// Thing returns one thing.
func (s *Service) Thing(ctx context.Context, a iam.Actor, org auth.OrgID, typ, id string) (t Thing, err error) {
	err = s.viewThings(ctx, a, org, func(ctx context.Context, tx *store.Tx) error {
		t, err = readThing(ctx, tx, org, typ, id)
		return err
	})
	return t, err
}

// Things returns up to limit things of a type, by id, that come after one, and how many
// there are in all.
func (s *Service) Things(ctx context.Context, a iam.Actor, org auth.OrgID, typ, after string, limit int) (all []Thing, n int64, err error) {
	err = s.viewThings(ctx, a, org, func(ctx context.Context, tx *store.Tx) error {
		all = nil
		if _, err := readType(ctx, tx, org, OfThings(typ), false); err != nil {
			return err
		}
		if err := tx.QueryRowContext(ctx, `SELECT COUNT(*) FROM thing WHERE org = $1 AND type = $2`, org, OfThings(typ)).Scan(&n); err != nil {
			return fmt.Errorf("count things: %w", err)
		}
		const q = `SELECT id FROM thing WHERE org = $1 AND type = $2 AND id > $3 ORDER BY id LIMIT $4`
		ids, err := store.Column[string](ctx, tx, q, org, OfThings(typ), after, limit)
		for _, id := range ids {
			if err != nil {
				return err
			}
			var t Thing
			t, err = readThing(ctx, tx, org, typ, id)
			all = append(all, t)
		}
		return err
	})
	return all, n, err
}

const countThings = `SELECT COUNT(*) FROM thing WHERE org = $1`

// CountThings returns an organisation's use of quota.OrgThings. It checks no permission.
func (s *Service) CountThings(ctx context.Context, org auth.OrgID) (int64, error) {
	return store.Value[int64](iam.ForOrg(ctx, org), s.DB, countThings, org)
}
