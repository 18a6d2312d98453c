package command

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/safetext"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/eventschema"
	"github.com/keepmq/keepmq/internal/storage/resource"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// Limits of a declaration.
const (
	MaxDeclaration = 32 << 10 // bytes
	maxDeclared    = 100      // commands
)

// A Declaration lists the commands of a device type. Its zero value allows every command.
type Declaration struct {
	Text string `json:"-"` // the JSON that it was read from
	// IDField names the field that carries a command's id in its payload and in its reply, for MQTT 3.1.1.
	IDField  string       `json:"id_field"`
	Commands []Definition `json:"commands"` // none: any name is allowed
	Replies  Conditions   `json:"replies"`
	// StrictOrder makes later commands wait behind a command that the device does not subscribe to.
	StrictOrder bool `json:"strict_order"`
}

// A Definition is one declared command.
type Definition struct {
	Name           string          `json:"name"`
	Description    string          `json:"description"`
	Schema         json.RawMessage `json:"schema"`          // of the payload; absent: any payload
	ExpiresSeconds int64           `json:"expires_seconds"` // 0: DefaultTTL
	Replies        Conditions      `json:"replies"`         // each overrides the type's condition
	NoReply        bool            `json:"no_reply"`        // the device never answers it
	Job            bool            `json:"job"`             // as Request.Job
}

// definition returns the Definition of a command, which is zero if the command is not declared.
func (d Declaration) definition(name string) Definition {
	for _, c := range d.Commands {
		if c.Name == name {
			return c
		}
	}
	return Definition{}
}

// TTL returns how long the command waits for a device, unless its sender says otherwise.
func (c Definition) TTL() time.Duration {
	if c.ExpiresSeconds == 0 {
		return DefaultTTL
	}
	return time.Duration(c.ExpiresSeconds) * time.Second
}

// decodeDeclaration reads a declaration without checking its values.
func decodeDeclaration(text string) (Declaration, error) {
	d := Declaration{Text: text}
	err := json.Unmarshal([]byte(text), new(json.RawMessage))
	if syntax, ok := errors.AsType[*json.SyntaxError](err); ok {
		return d, errs.E(errs.Invalid, "the declaration is not JSON in line %d: %v", 1+strings.Count(text[:syntax.Offset], "\n"), syntax)
	}
	decoder := json.NewDecoder(strings.NewReader(text))
	decoder.DisallowUnknownFields()
	err = decoder.Decode(&d)
	if err == nil {
		return d, nil
	}
	problem := strings.TrimPrefix(err.Error(), "json: ")
	if wrong, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
		problem = "misplaced " + wrong.Value + " at /" + strings.ReplaceAll(wrong.Field, ".", "/")
	}
	return d, errs.E(errs.Invalid, `the declaration must be like {"commands": [{"name": "stop", "schema": {}}]}: %s`, iam.Clip(problem))
}

// parseDeclaration reads a declaration, and reports all that is wrong with its values.
func parseDeclaration(text string) (Declaration, error) {
	if len(text) > MaxDeclaration || !utf8.ValidString(text) {
		return Declaration{}, errs.E(errs.Invalid, "a declaration must be UTF-8 of at most %d bytes, and has %d", MaxDeclaration, len(text))
	}
	d, err := decodeDeclaration(text)
	if err != nil {
		return d, err
	}
	isEmpty := len(d.Commands) == 0 && d.IDField == "" && d.Replies == Conditions{} && !d.StrictOrder
	if len(d.Commands) > maxDeclared || isEmpty {
		return d, errs.E(errs.Invalid, "commands must list 1 to %d commands, and lists %d", maxDeclared, len(d.Commands))
	}
	if key, found := repeatedKey([]byte(text)); found {
		return d, errs.E(errs.Invalid, "an object in the declaration has the field %q twice", iam.Clip(key))
	}
	var mistakes iam.Mistakes
	mistakes.Add(d.Replies.check())
	if d.IDField != "" {
		mistakes.Add(checkName("id_field", d.IDField))
	}
	for i, c := range d.Commands {
		if slices.ContainsFunc(d.Commands[:i], func(other Definition) bool { return other.Name == c.Name }) {
			mistakes.Add(errs.E(errs.Invalid, "command %q is declared twice", iam.Clip(c.Name)))
		}
		if err := c.check(); err != nil {
			mistakes.Add(errs.E(errs.Invalid, "command %d (%s): %s", i+1, iam.Clip(c.Name), errs.Message(err)))
		}
	}
	return d, mistakes.Err()
}

func (c Definition) check() error {
	if err := checkName("name", c.Name); err != nil {
		return err
	}
	if err := iam.CheckText("description", c.Description, 200); err != nil {
		return err
	}
	if most := int64(MaxTTL / time.Second); c.ExpiresSeconds < 0 || c.ExpiresSeconds > most {
		return errs.E(errs.Invalid, "expires_seconds must be from 1 to %d", most)
	}
	if err := c.Replies.check(); err != nil {
		return err
	}
	if c.Schema == nil {
		return nil
	}
	return eventschema.Definition{Text: string(c.Schema)}.Check()
}

// Warnings lists the parts of d that are valid, but probably mistakes.
func (d Declaration) Warnings() []string {
	var all []string
	for _, c := range d.Commands {
		for _, warning := range (eventschema.Definition{Text: string(c.Schema)}).Warnings() {
			all = append(all, c.Name+": "+warning)
		}
	}
	return all
}

// admit checks a command to a device of a type, and returns its definition, which may be zero.
func (d Declaration) admit(typ, name, format string, payload []byte) (Definition, error) {
	c := d.definition(name)
	if len(d.Commands) > 0 && c.Name == "" {
		return c, errs.E(errs.Invalid, "device type %q has no command %q; it declares %s", typ, name, safetext.Ellipsis(d.names(), 300))
	}
	if d.IDField != "" {
		fields := fieldsOf(payload)
		if _, taken := fields[d.IDField]; taken || fields == nil || format != JSON {
			return c, errs.E(errs.Invalid, "payload must be a JSON object without %q: device type %q has the command's id put there", d.IDField, typ)
		}
	}
	if c.Schema == nil {
		return c, nil
	}
	problem, err := eventschema.FindProblem(string(c.Schema), payload)
	if err != nil {
		return c, err
	}
	if problem != "" {
		return c, errs.E(errs.Invalid, "the payload does not fit the command %q of device type %q: %s", name, typ, problem)
	}
	if key, found := repeatedKey(payload); found {
		return c, errs.E(errs.Invalid, "an object in the payload has the field %q twice", iam.Clip(key))
	}
	return c, nil
}

func (d Declaration) names() string {
	var names []string
	for _, c := range d.Commands {
		names = append(names, c.Name)
	}
	return strings.Join(names, ", ")
}

func readDeclaration(ctx context.Context, tx *store.Tx, org auth.OrgID, typ string) (Declaration, error) {
	texts, err := store.Column[string](ctx, tx, `SELECT body FROM command_declaration WHERE org = $1 AND type = $2`, org, typ)
	if err != nil || len(texts) == 0 {
		return Declaration{}, errs.While("read declared commands", err)
	}
	return decodeDeclaration(texts[0])
}

// Declaration returns the commands that a device type declares. Without any, its Text is empty.
func (s *Service) Declaration(ctx context.Context, a iam.Actor, org auth.OrgID, typ string) (d Declaration, err error) {
	if err := s.cfg.Access.May(ctx, a, org, rbac.TypeRead, rbac.Shared); err != nil {
		return d, err
	}
	ctx = iam.ForOrg(ctx, org)
	d, err = store.Read(ctx, s.cfg.DB, func(tx *store.Tx) (Declaration, error) {
		if _, err := records.ReadType(ctx, tx, org, typ); err != nil {
			return Declaration{}, err
		}
		return readDeclaration(ctx, tx, org, typ)
	})
	return d, outage.Wrap(err)
}

// Declare replaces the commands of a device type by those in a JSON text. Queued commands are not checked again.
func (s *Service) Declare(ctx context.Context, a iam.Actor, org auth.OrgID, typ, text string) (Declaration, error) {
	if err := s.cfg.Access.May(ctx, a, org, rbac.TypeWrite, rbac.WholeOrg); err != nil {
		return Declaration{}, err
	}
	d, err := parseDeclaration(text)
	if err != nil {
		return Declaration{}, err
	}
	detail := map[string]any{"commands": len(d.Commands), "sha256": fmt.Sprintf("%x", sha256.Sum256([]byte(text)))}
	const q = `INSERT INTO command_declaration (org, type, id_field, body) VALUES ($1, $2, $3, $4)
		ON CONFLICT (org, type) DO UPDATE SET id_field = excluded.id_field, body = excluded.body`
	return d, s.changeDeclaration(ctx, a, org, typ, detail, q, d.IDField, text)
}

// Undeclare removes the declaration of a device type, whose devices may then be sent any command.
func (s *Service) Undeclare(ctx context.Context, a iam.Actor, org auth.OrgID, typ string) error {
	if err := s.cfg.Access.May(ctx, a, org, rbac.TypeWrite, rbac.WholeOrg); err != nil {
		return err
	}
	return s.changeDeclaration(ctx, a, org, typ, map[string]any{"commands": 0}, `DELETE FROM command_declaration WHERE org = $1 AND type = $2`)
}

// changeDeclaration runs a statement whose first arguments are org and typ, with its audit record.
func (s *Service) changeDeclaration(ctx context.Context, a iam.Actor, org auth.OrgID, typ string, detail map[string]any, statement string, more ...any) error {
	ctx = iam.ForOrg(ctx, org)
	return outage.Wrap(s.cfg.DB.Update(ctx, func(tx *store.Tx) error {
		if _, err := records.ReadType(ctx, tx, org, typ); err != nil {
			return err
		}
		before, _ := readDeclaration(ctx, tx, org, typ) // one that cannot be read must still be replaceable
		if _, err := tx.ExecContext(ctx, statement, append([]any{org, typ}, more...)...); err != nil {
			return errs.While("store declared commands", err)
		}
		if err := s.warnOfUndeclared(ctx, tx, a, org, typ, before); err != nil {
			return err
		}
		return a.Record(ctx, tx, org, "type.commands", typ, detail)
	}))
}

// warnOfUndeclared warns of the things that use a command which the type declared before, and now refuses.
func (s *Service) warnOfUndeclared(ctx context.Context, tx *store.Tx, a iam.Actor, org auth.OrgID, typ string, before Declaration) error {
	after, err := readDeclaration(ctx, tx, org, typ)
	if err != nil || len(after.Commands) == 0 {
		return err
	}
	for _, old := range before.Commands {
		if slices.ContainsFunc(after.Commands, func(c Definition) bool { return c.Name == old.Name }) {
			continue
		}
		removal := resource.Removal{Org: org, Kind: resource.ToCommand, Names: []string{old.Name}, Type: typ, Label: fmt.Sprintf("command %q", old.Name)}
		if err := s.cfg.Access.WarnOfDependents(ctx, tx, a, removal); err != nil {
			return err
		}
	}
	return nil
}
