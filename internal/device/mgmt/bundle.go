package mgmt

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/regexcost"
	"github.com/keepmq/keepmq/internal/base/safetext"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

const (
	maxBundles    = 100
	maxBundle     = 64 << 10 // bytes as JSON
	maxActions    = 50
	maxParameters = 50
	maxPatterns   = 20_000 // parts of the regular expressions of one action
)

// A Bundle is actions that an organisation has thought of for its devices. Its JSON
// is that of the Watson IoT Platform, and what is stored.
type Bundle struct {
	ID          string                  `json:"bundleId"`
	DisplayName map[string]string       `json:"displayName,omitempty"`
	Description map[string]string       `json:"description,omitempty"`
	Version     string                  `json:"version,omitempty"`
	Provider    string                  `json:"provider,omitempty"`
	Actions     map[string]BundleAction `json:"actions"`
	Updated     time.Time               `json:"-"`
}

// A BundleAction is one of them.
type BundleAction struct {
	DisplayName map[string]string `json:"actionDisplayName,omitempty"`
	Description map[string]string `json:"description,omitempty"`
	Parameters  []BundleParameter `json:"parameters,omitempty"`
}

// A BundleParameter is one that an action takes.
type BundleParameter struct {
	Name     string `json:"name"`
	Pattern  string `json:"value,omitempty"` // a regular expression that the value must match as a whole
	Required bool   `json:"required,omitempty"`
	Default  string `json:"defaultValue,omitempty"`
}

func (b Bundle) check() error {
	if err := auth.CheckName("bundle id", b.ID); err != nil {
		return err
	}
	if b.ID == DeviceActions || b.ID == FirmwareActions || b.ID == "device" || b.ID == "firmware" {
		return errs.E(errs.Invalid, "bundle id %q is taken", b.ID)
	}
	if len(b.Actions) == 0 || len(b.Actions) > maxActions {
		return errs.E(errs.Invalid, "a bundle must have 1 to %d actions, has %d", maxActions, len(b.Actions))
	}
	for id, a := range b.Actions {
		if err := auth.CheckName("action id", id); err != nil {
			return err
		}
		if len(a.Parameters) > maxParameters {
			return errs.E(errs.Invalid, "action %q must have at most %d parameters, has %d", id, maxParameters, len(a.Parameters))
		}
		seen := map[string]bool{}
		for _, p := range a.Parameters {
			if p.Name == "" || len(p.Name) > 100 || seen[p.Name] {
				return errs.E(errs.Invalid, "the parameters of action %q must have unique names of 1 to 100 bytes", id)
			}
			seen[p.Name] = true
		}
		if _, err := a.patterns(); err != nil {
			return err
		}
	}
	return nil
}

// patterns compiles the regular expressions of the parameters that have one, by name.
func (a BundleAction) patterns() (map[string]*regexp.Regexp, error) {
	all := map[string]*regexp.Regexp{}
	room := maxPatterns
	for _, p := range a.Parameters {
		if p.Pattern == "" {
			continue
		}
		name, whole := safetext.Bytes(p.Name, maxQuoted), `\A(?:`+p.Pattern+`)\z`
		cost, err := regexcost.Of(whole, room)
		if errors.Is(err, regexcost.ErrTooLarge) {
			return nil, errs.E(errs.Invalid, "parameter %s: the regular expressions of an action may have %d parts "+
				"with their repeats written out; use + or * for {n,m}", name, maxPatterns)
		}
		if err == nil {
			all[p.Name], err = regexp.Compile(whole)
		}
		if err != nil {
			return nil, errs.Wrap(errs.Invalid, err, "parameter "+name+": value must be a regular expression (RE2)")
		}
		room -= cost.Compile
	}
	return all, nil
}

// complete checks what an action is given, and adds what it takes for granted.
func (a BundleAction) complete(given []Parameter) ([]Parameter, error) {
	values := map[string]string{}
	for _, p := range given {
		if _, twice := values[p.Name]; twice {
			return nil, errs.E(errs.Invalid, "parameter %q is given twice", safetext.Bytes(p.Name, maxQuoted))
		}
		values[p.Name] = p.Value
	}
	patterns, err := a.patterns()
	if err != nil {
		return nil, err
	}
	all := make([]Parameter, 0, len(a.Parameters))
	for _, p := range a.Parameters {
		v, ok := values[p.Name]
		delete(values, p.Name)
		if !ok {
			v, ok = p.Default, p.Default != ""
		}
		if !ok && p.Required {
			return nil, errs.E(errs.Invalid, "this action needs the parameter %q", safetext.Bytes(p.Name, maxQuoted))
		}
		if !ok {
			continue
		}
		if r := patterns[p.Name]; r != nil && !r.MatchString(v) {
			return nil, errs.E(errs.Invalid, "parameter %q must match %q", safetext.Bytes(p.Name, maxQuoted), safetext.Bytes(p.Pattern, maxQuoted))
		}
		all = append(all, Parameter{p.Name, v})
	}
	for name := range values {
		return nil, errs.E(errs.Invalid, "this action has no parameter %q", safetext.Bytes(name, maxQuoted))
	}
	return all, nil
}

func noBundle(id string) error {
	return errs.E(errs.NotFound, "action bundle %q not found", safetext.Bytes(id, maxQuoted))
}

func readBundle(ctx context.Context, tx *store.Tx, org auth.OrgID, id string) (b Bundle, err error) {
	var text string
	var at int64
	const q = `SELECT bundle, updated_at FROM action_bundle WHERE org = $1 AND id = $2`
	if err := tx.QueryRowContext(ctx, q, org, id).Scan(&text, &at); err != nil {
		return b, store.NoRow(err, noBundle(id))
	}
	err = json.Unmarshal([]byte(text), &b)
	b.Updated = store.FromMicros(at)
	return b, errs.While("read bundle", err)
}

// Bundles returns the action bundles of an organisation, by id.
func (s *Service) Bundles(ctx context.Context, a iam.Actor, org auth.OrgID) (all []Bundle, err error) {
	ctx, _, err = s.Devices.Reach(ctx, a, org, rbac.DeviceRead, rbac.Shared)
	if err != nil {
		return nil, err
	}
	const q = `SELECT bundle, updated_at FROM action_bundle WHERE org = $1 ORDER BY id`
	all, err = store.List(ctx, s.DB, func(b *Bundle, row store.Scanner) error {
		var text string
		var at int64
		if err := row.Scan(&text, &at); err != nil {
			return err
		}
		if err := json.Unmarshal([]byte(text), b); err != nil {
			return fmt.Errorf("read bundle: %w", err)
		}
		b.Updated = store.FromMicros(at)
		return nil
	}, q, org)
	return all, outage.Wrap(errs.While("list bundles", err))
}

// Bundle returns one action bundle.
func (s *Service) Bundle(ctx context.Context, a iam.Actor, org auth.OrgID, id string) (b Bundle, err error) {
	ctx, _, err = s.Devices.Reach(ctx, a, org, rbac.DeviceRead, rbac.Shared)
	if err != nil {
		return b, err
	}
	b, err = store.Read(ctx, s.DB, func(tx *store.Tx) (Bundle, error) {
		return readBundle(ctx, tx, org, id)
	})
	return b, outage.Wrap(err)
}

// PutBundle makes an action bundle, or replaces the one with its id, which must be
// there if replace says so and must not if not.
func (s *Service) PutBundle(ctx context.Context, a iam.Actor, org auth.OrgID, b Bundle, replace bool) (Bundle, error) {
	if err := b.check(); err != nil {
		return b, err
	}
	text, err := json.Marshal(b)
	if err != nil {
		return b, fmt.Errorf("encode bundle: %w", err)
	}
	if len(text) > maxBundle {
		return b, errs.E(errs.Invalid, "a bundle must have at most %d bytes, has %d", maxBundle, len(text))
	}
	b.Updated = s.now()
	action := "bundle.create"
	if replace {
		action = "bundle.update"
	}
	return b, s.changeBundles(ctx, a, org, action, b.ID, func(ctx context.Context, tx *store.Tx) error {
		if replace {
			res, err := tx.ExecContext(ctx, `UPDATE action_bundle SET bundle = $3, updated_at = $4 WHERE org = $1 AND id = $2`, org, b.ID, string(text), b.Updated.UnixMicro())
			return store.Found(res, err, noBundle(b.ID))
		}
		var n int
		if err := tx.QueryRowContext(ctx, `SELECT COUNT(*) FROM action_bundle WHERE org = $1`, org).Scan(&n); err != nil {
			return fmt.Errorf("count bundles: %w", err)
		}
		if n >= maxBundles {
			return errs.E(errs.Exhausted, "an organisation may have %d action bundles", maxBundles)
		}
		_, err := tx.ExecContext(ctx, `INSERT INTO action_bundle (org, id, bundle, updated_at) VALUES ($1, $2, $3, $4)`, org, b.ID, string(text), b.Updated.UnixMicro())
		if store.IsUnique(err) {
			return errs.E(errs.Conflict, "action bundle %q exists", b.ID)
		}
		return errs.While("insert bundle", err)
	})
}

// DeleteBundle deletes an action bundle. What was asked before goes on.
func (s *Service) DeleteBundle(ctx context.Context, a iam.Actor, org auth.OrgID, id string) error {
	return s.changeBundles(ctx, a, org, "bundle.delete", safetext.Bytes(id, maxQuoted), func(ctx context.Context, tx *store.Tx) error {
		res, err := tx.ExecContext(ctx, `DELETE FROM action_bundle WHERE org = $1 AND id = $2`, org, id)
		return store.Found(res, err, noBundle(id))
	})
}

func (s *Service) changeBundles(ctx context.Context, a iam.Actor, org auth.OrgID, action, id string, fn func(context.Context, *store.Tx) error) error {
	ctx, _, err := s.Devices.Reach(ctx, a, org, rbac.TypeWrite, rbac.WholeOrg)
	if err != nil {
		return err
	}
	return outage.Wrap(s.DB.Update(ctx, func(tx *store.Tx) error {
		if err := fn(ctx, tx); err != nil {
			return err
		}
		return a.Record(ctx, tx, org, action, id, nil)
	}))
}

// completed checks the parameters of an action, and adds what it takes for granted.
func completed(ctx context.Context, tx *store.Tx, org auth.OrgID, action string, given []Parameter) ([]Parameter, error) {
	if k := kinds[action]; k != custom {
		return given, checkFirmware(k, given)
	}
	if err := checkAction(action); err != nil {
		return nil, err
	}
	bundle, name, _ := strings.Cut(action, "/")
	b, err := readBundle(ctx, tx, org, bundle)
	if errs.CodeOf(err) == errs.NotFound && err != nil {
		return nil, noAction(action)
	}
	if err != nil {
		return nil, err
	}
	a, ok := b.Actions[name]
	if !ok {
		return nil, noAction(action)
	}
	return a.complete(given)
}
