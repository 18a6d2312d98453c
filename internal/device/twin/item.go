package twin

import (
	"context"
	"database/sql"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/safetext"
	"github.com/keepmq/keepmq/internal/device/jsonata"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// A Kind is what a part of a configuration is.
type Kind string

// The kinds. Each may refer to those before it.
const (
	Schema    Kind = "schema"     // the form of an event or a state
	EventType Kind = "event_type" // an event with its schema
	Physical  Kind = "physical"   // the events of a device type's devices
	Logical   Kind = "logical"    // what applications see, with its schema
	Rule      Kind = "rule"       // a condition on the state of one logical interface
)

func (k Kind) String() string { return strings.ReplaceAll(string(k), "_", " ") }

// Limits of what an organisation may have.
const (
	maxName        = 128      // characters
	maxDescription = 1024     // characters
	maxSchema      = 32 << 10 // bytes
	maxSchemas     = 8 << 20  // bytes of all schemas together
	maxEvents      = 40       // of a physical interface
	maxRules       = 20       // of a logical interface
)

// MaxItems is how many parts of one kind there may be at most.
const MaxItems = 2000

// maxItems is how many of each kind there may be.
var maxItems = map[Kind]int{Schema: MaxItems, EventType: 1000, Physical: 1000, Logical: 1000, Rule: 1000}

// Made says who has made and changed something, and when.
type Made struct {
	Created   time.Time `json:"created"`
	CreatedBy string    `json:"createdBy"`
	Updated   time.Time `json:"updated"`
	UpdatedBy string    `json:"updatedBy"`
}

func (m *Made) by(a iam.Actor, now time.Time) {
	m.Updated, m.UpdatedBy = now, a.Principal.ID
	if m.Created.IsZero() {
		m.Created, m.CreatedBy = now, a.Principal.ID
	}
}

// An Item is a part of a configuration, of any kind. It is stored as JSON.
type Item struct {
	ID          string `json:"id"`
	Name        string `json:"name"`
	Description string `json:"description,omitempty"`
	Made

	File      string  `json:"file,omitempty"`      // of a schema: the name of the file it came from
	Schema    string  `json:"schema,omitempty"`    // of an event type and a logical interface
	Alias     string  `json:"alias,omitempty"`     // of a logical interface: another name for it, or ""
	Events    []Event `json:"events,omitempty"`    // of a physical interface
	Interface string  `json:"interface,omitempty"` // of a rule: the logical one
	Condition string  `json:"condition,omitempty"` // of a rule
	When      When    `json:"when,omitzero"`       // of a rule

	Content string `json:"-"` // of a schema
}

// An Event says which type an event has that devices send under a name.
type Event struct {
	ID   string `json:"eventId"`
	Type string `json:"eventTypeId"`
}

func noItem(k Kind, id string) error {
	return errs.E(errs.NotFound, "%v %q not found", k, safetext.Bytes(id, maxQuoted))
}

// check refuses an Item that cannot be, whatever else there is.
func (i *Item) check(k Kind) error {
	ok := strings.TrimSpace(i.Name) != "" && utf8.ValidString(i.Name) && utf8.RuneCountInString(i.Name) <= maxName
	for _, c := range i.Name {
		ok = ok && (unicode.IsLetter(c) || unicode.IsDigit(c) || unicode.IsMark(c) || strings.ContainsRune(" -_.", c))
	}
	switch {
	case !ok:
		return errs.E(errs.Invalid, "the name must have 1 to %d letters, digits, spaces and -_.", maxName)
	case !plain(i.Description, maxDescription), !plain(i.File, 255):
		return errs.E(errs.Invalid, "the description must have at most %d characters, the name of a file 255, and no control characters", maxDescription)
	case i.Alias != "" && (auth.CheckName("alias", i.Alias) != nil || k != Logical):
		return errs.E(errs.Invalid, "the alias must have 1 to 36 characters A-Z a-z 0-9 . _ -")
	}
	switch k {
	case Schema:
		_, err := compile(i.Content)
		return err
	case Physical:
		return i.checkEvents()
	case Rule:
		if _, err := jsonata.Compile(i.Condition, "state", "instance"); err != nil {
			return errs.Wrap(errs.Invalid, err, "the condition is invalid: "+err.Error())
		}
		return i.When.check()
	}
	return nil
}

func (i *Item) checkEvents() error {
	if len(i.Events) > maxEvents {
		return errs.E(errs.Exhausted, "a physical interface may have %d events", maxEvents)
	}
	seen := map[string]bool{}
	for _, e := range i.Events {
		if !plain(e.ID, 200) || e.ID == "" || strings.ContainsAny(e.ID, "/+#") {
			return errs.E(errs.Invalid, "eventId must be an event name as used in topics")
		}
		if seen[e.ID] {
			return errs.E(errs.Conflict, "event %q already exists", e.ID)
		}
		seen[e.ID] = true
	}
	return nil
}

func plain(s string, most int) bool {
	return utf8.ValidString(s) && utf8.RuneCountInString(s) <= most && !strings.ContainsFunc(s, func(c rune) bool { return c != '\n' && c != '\t' && unicode.IsControl(c) })
}

// refers returns what i needs that must be there.
func (i *Item) refers(k Kind) map[Kind][]string {
	switch k {
	case EventType, Logical:
		return map[Kind][]string{Schema: {i.Schema}}
	case Physical:
		var all []string
		for _, e := range i.Events {
			all = append(all, e.Type)
		}
		return map[Kind][]string{EventType: all}
	case Rule:
		return map[Kind][]string{Logical: {i.Interface}}
	}
	return nil
}

const draftColumns = `body, content`

func scanItem(row store.Scanner) (i Item, err error) {
	var body string
	if err := row.Scan(&body, &i.Content); err != nil {
		return i, err
	}
	return i, json.Unmarshal([]byte(body), &i)
}

func readDraft(ctx context.Context, tx *store.Tx, org auth.OrgID, k Kind, id string) (Item, error) {
	i, err := scanItem(tx.QueryRowContext(ctx, `SELECT `+draftColumns+` FROM twin_draft WHERE org = $1 AND kind = $2 AND id = $3`, org, k, id))
	return i, store.NoRow(err, noItem(k, id))
}

// Create makes an Item, and gives it an id.
func (s *Service) Create(ctx context.Context, a iam.Actor, org auth.OrgID, k Kind, i Item) (Item, error) {
	i.ID = newID(s.now())
	return s.create(ctx, a, org, k, i)
}

func (s *Service) create(ctx context.Context, a iam.Actor, org auth.OrgID, k Kind, i Item) (Item, error) {
	if err := i.check(k); err != nil {
		return i, err
	}
	i.Made = Made{}
	i.by(a, s.now())
	return i, s.change(ctx, a, org, string(k)+".create", i.ID, func(ctx context.Context, tx *store.Tx) (map[string]any, error) {
		_, err := readDraft(ctx, tx, org, k, i.ID)
		if err == nil {
			return nil, errs.E(errs.Conflict, "%v %q exists", k, i.ID)
		}
		if errs.CodeOf(err) != errs.NotFound {
			return nil, err
		}
		var all, siblings int
		const q = `SELECT COUNT(*), COALESCE(SUM(CASE WHEN parent = $3 THEN 1 ELSE 0 END), 0) FROM twin_draft WHERE org = $1 AND kind = $2`
		if err := tx.QueryRowContext(ctx, q, org, k, i.Interface).Scan(&all, &siblings); err != nil {
			return nil, fmt.Errorf("count: %w", err)
		}
		if all >= maxItems[k] {
			return nil, errs.E(errs.Exhausted, "an organisation may have %d of these", maxItems[k])
		}
		if k == Rule && siblings >= maxRules {
			return nil, errs.E(errs.Exhausted, "a logical interface may have %d rules", maxRules)
		}
		return i.said(), writeDraft(ctx, tx, org, k, i)
	})
}

// said is what the audit record has of i.
func (i *Item) said() map[string]any {
	d := map[string]any{"name": i.Name}
	for k, v := range map[string]string{"schema": i.Schema, "alias": i.Alias, "interface": i.Interface, "condition": i.Condition} {
		if v != "" {
			d[k] = v
		}
	}
	events := map[string]any{}
	for _, e := range i.Events {
		events[e.ID] = e.Type
	}
	if len(events) > 0 {
		d["events"] = events
	}
	return d
}

// checkSize refuses a schema for which there is no room beside the others.
func checkSize(ctx context.Context, tx *store.Tx, org auth.OrgID, i Item) error {
	var size int64
	if err := tx.QueryRowContext(ctx, `SELECT COALESCE(SUM(LENGTH(content)), 0) FROM twin_draft WHERE org = $1 AND kind = $2 AND id <> $3`, org, Schema, i.ID).Scan(&size); err != nil {
		return fmt.Errorf("count bytes: %w", err)
	}
	if size+int64(len(i.Content)) > maxSchemas {
		return errs.E(errs.Exhausted, "the schemas of an organisation may have %d bytes together", maxSchemas)
	}
	return nil
}

// writeDraft writes an Item once all that it refers to is there.
func writeDraft(ctx context.Context, tx *store.Tx, org auth.OrgID, k Kind, i Item) error {
	for kind, ids := range i.refers(k) {
		for _, id := range ids {
			if _, err := readDraft(ctx, tx, org, kind, id); errs.CodeOf(err) == errs.NotFound {
				return errs.E(errs.Invalid, "there is no %v %q", kind, safetext.Bytes(id, maxQuoted))
			} else if err != nil {
				return err
			}
		}
	}
	if k == Schema {
		if err := checkSize(ctx, tx, org, i); err != nil {
			return err
		}
	}
	if i.Alias != "" {
		var clash bool
		const query = `SELECT ` + draftColumns + ` FROM twin_draft WHERE org = $1 AND kind = $2 AND id <> $3`
		err := store.Each(ctx, tx, func(rows *sql.Rows) error {
			other, err := scanItem(rows)
			clash = clash || other.Alias == i.Alias || other.ID == i.Alias
			return err
		}, query, org, k, i.ID)
		if err != nil {
			return err
		}
		if clash {
			return errs.E(errs.Conflict, "another logical interface is called %q", i.Alias)
		}
	}
	body, err := json.Marshal(i)
	if err != nil {
		return fmt.Errorf("encode: %w", err)
	}
	const q = `INSERT INTO twin_draft (org, kind, id, name, parent, body, content) VALUES ($1, $2, $3, $4, $5, $6, $7)
		ON CONFLICT (org, kind, id) DO UPDATE SET name = excluded.name, body = excluded.body, content = excluded.content`
	_, err = tx.ExecContext(ctx, q, org, k, i.ID, i.Name, i.Interface, string(body), i.Content)
	return errs.While("write "+k.String(), err)
}

// Update changes an Item as change says. Its id, and the interface of a rule, stay.
func (s *Service) Update(ctx context.Context, a iam.Actor, org auth.OrgID, k Kind, id string, change func(*Item) error) (i Item, err error) {
	err = s.change(ctx, a, org, string(k)+".update", safetext.Bytes(id, maxQuoted), func(ctx context.Context, tx *store.Tx) (map[string]any, error) {
		if i, err = readDraft(ctx, tx, org, k, id); err != nil {
			return nil, err
		}
		before := i
		before.Events = slices.Clone(i.Events)
		if err := change(&i); err != nil {
			return nil, err
		}
		i.ID, i.Made, i.Interface = before.ID, before.Made, before.Interface
		i.by(a, s.now())
		if err := i.check(k); err != nil {
			return nil, err
		}
		detail := i.said()
		detail["before"] = before.said()
		return detail, writeDraft(ctx, tx, org, k, i)
	})
	return i, err
}

// Delete deletes an Item, unless something refers to it. The rules of a logical
// interface go with it. What is active stays.
func (s *Service) Delete(ctx context.Context, a iam.Actor, org auth.OrgID, k Kind, id string) error {
	return s.change(ctx, a, org, string(k)+".delete", safetext.Bytes(id, maxQuoted), func(ctx context.Context, tx *store.Tx) (map[string]any, error) {
		i, err := readDraft(ctx, tx, org, k, id)
		if err == nil {
			err = unused(ctx, tx, org, k, id)
		}
		if err != nil {
			return nil, err
		}
		if _, err := tx.ExecContext(ctx, `DELETE FROM twin_draft WHERE org = $1 AND parent = $2 AND parent <> ''`, org, id); err != nil {
			return nil, fmt.Errorf("delete rules: %w", err)
		}
		res, err := tx.ExecContext(ctx, `DELETE FROM twin_draft WHERE org = $1 AND kind = $2 AND id = $3`, org, k, id)
		return i.said(), store.Found(res, err, noItem(k, id))
	})
}

// unused refuses an Item that another draft refers to.
func unused(ctx context.Context, tx *store.Tx, org auth.OrgID, k Kind, id string) error {
	inUse := func(by string) error {
		return errs.E(errs.Conflict, "%v %q is in use by %s", k, safetext.Bytes(id, maxQuoted), by)
	}
	for _, kind := range []Kind{EventType, Physical, Logical} {
		const q = `SELECT ` + draftColumns + ` FROM twin_draft WHERE org = $1 AND kind = $2`
		err := store.Each(ctx, tx, func(rows *sql.Rows) error {
			i, err := scanItem(rows)
			if err == nil && slices.Contains(i.refers(kind)[k], id) {
				err = inUse(kind.String() + " " + i.ID)
			}
			return err
		}, q, org, kind)
		if err != nil {
			return err
		}
	}
	return eachType(ctx, tx, org, func(t Type) error {
		if k == Physical && t.Physical == id || k == Logical && slices.Contains(t.Logical, id) || k == Schema && t.Thing != nil && t.Thing.Schema == id {
			return inUse(called(t.Type))
		}
		return nil
	})
}

// A Query chooses Items. Active: those that hold, and not the drafts.
type Query struct {
	Active bool
	Name   string // "": any
	Parent string // of a rule, its logical interface; "": any
	After  string // the id of the last one before
	Limit  int
}

// latest are the rows of twin_part that were activated last, of those with the same id.
const latest = ` AND NOT EXISTS (SELECT 1 FROM twin_part n WHERE n.org = t.org AND n.kind = t.kind AND n.id = t.id
	AND (n.activated_at > t.activated_at OR n.activated_at = t.activated_at AND n.type > t.type))`

func (q Query) from() (table, where string) {
	if q.Active {
		return "twin_part", latest
	}
	return "twin_draft", ""
}

// Items returns the Items that q chooses by id, without the content of schemas.
func (s *Service) Items(ctx context.Context, a iam.Actor, org auth.OrgID, k Kind, q Query) (all []Item, err error) {
	table, where := q.from()
	err = s.view(ctx, a, org, func(ctx context.Context, tx *store.Tx) error {
		all = nil
		query := `SELECT body, '' FROM ` + table + ` t WHERE org = $1 AND kind = $2 AND id > $3 AND ($4 = '' OR name = $4) AND ($5 = '' OR parent = $5)` + where + ` ORDER BY id LIMIT $6`
		return store.Each(ctx, tx, func(rows *sql.Rows) error {
			i, err := scanItem(rows)
			all = append(all, i)
			return err
		}, query, org, k, q.After, q.Name, q.Parent, q.Limit)
	})
	return all, err
}

// Count returns how many Items q chooses, on all pages.
func (s *Service) Count(ctx context.Context, a iam.Actor, org auth.OrgID, k Kind, q Query) (n int64, err error) {
	table, where := q.from()
	err = s.view(ctx, a, org, func(ctx context.Context, tx *store.Tx) error {
		return tx.QueryRowContext(ctx, `SELECT COUNT(*) FROM `+table+` t WHERE org = $1 AND kind = $2 AND ($3 = '' OR name = $3) AND ($4 = '' OR parent = $4)`+where, org, k, q.Name, q.Parent).Scan(&n)
	})
	return n, err
}

// Item returns one Item, as it is active or as a draft.
func (s *Service) Item(ctx context.Context, a iam.Actor, org auth.OrgID, k Kind, id string, active bool) (i Item, err error) {
	table, where := Query{Active: active}.from()
	err = s.view(ctx, a, org, func(ctx context.Context, tx *store.Tx) error {
		i, err = scanItem(tx.QueryRowContext(ctx, `SELECT `+draftColumns+` FROM `+table+` t WHERE org = $1 AND kind = $2 AND id = $3`+where, org, k, id))
		return store.NoRow(err, noItem(k, id))
	})
	return i, err
}
