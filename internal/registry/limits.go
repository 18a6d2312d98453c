package registry

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"sync"

	"github.com/keepmq/keepmq/internal/auth"
	"github.com/keepmq/keepmq/internal/errs"
	"github.com/keepmq/keepmq/internal/permission"
	"github.com/keepmq/keepmq/internal/quota"
	"github.com/keepmq/keepmq/internal/store"
)

// Limits are what is set for an organisation and, if it was asked for, for a kind of
// its clients or for a device type and its kind.
type Limits struct {
	Org  quota.Limits
	Kind quota.Limits
	Type quota.Limits
}

// Effective returns what holds where base holds for everybody.
func (l Limits) Effective(base quota.Limits) quota.Limits {
	return l.Type.Over(l.Kind).Under(l.Org.Over(base))
}

// The kinds of clients that limits can be set for. No device type has such a name.
const (
	ofDevices      = "(devices)"
	ofGateways     = "(gateways)"
	ofApplications = auth.Applications
)

// ParseKind returns how the limits of a kind of clients are called: of "devices",
// "gateways" or "applications".
func ParseKind(s string) (string, error) {
	if kind := "(" + s + ")"; isKind(kind) {
		return kind, nil
	}
	return "", errs.E(errs.NotFound, "there are limits of devices, gateways and applications, not of %q", clip(s))
}

func isKind(typ string) bool { return typ == ofDevices || typ == ofGateways || typ == ofApplications }

// OrgLimits returns what is set for an organisation.
func (r *Registry) OrgLimits(ctx context.Context, a Actor, org auth.OrgID) (Limits, error) {
	return r.shownLimits(ctx, a, limitKey{org: org})
}

// TypeLimits returns what is set for a device type, or for a kind of clients as
// ParseKind calls it, and its organisation.
func (r *Registry) TypeLimits(ctx context.Context, a Actor, org auth.OrgID, typ string) (Limits, error) {
	if typ == "" {
		return Limits{}, noType(typ)
	}
	return r.shownLimits(ctx, a, limitKey{org, typ})
}

// ClientLimits returns what is set for the organisation and the group of one client.
func (r *Registry) ClientLimits(ctx context.Context, a Actor, p auth.Principal) (Limits, error) {
	return r.shownLimits(ctx, a, limitKey{p.Org, p.LimitGroup()})
}

func (r *Registry) shownLimits(ctx context.Context, a Actor, k limitKey) (Limits, error) {
	ctx, err := r.may(ctx, a, k.org, permission.LimitRead)
	if err != nil {
		return Limits{}, err
	}
	var l Limits
	err = r.view(ctx, func(tx *store.Tx) (err error) {
		l, err = readBoth(ctx, tx, k)
		return err
	})
	return l, err
}

// LimitEvents returns those of events, which are of org, that a may see: of who or,
// with the zero who, of everybody. They name devices and clients, so that an operator
// of the installation, who may see limits, does not see them.
func (r *Registry) LimitEvents(ctx context.Context, a Actor, org auth.OrgID, who auth.Principal, events []quota.Event) ([]quota.Event, error) {
	if _, err := r.may(ctx, a, org, permission.LimitRead); err != nil {
		return nil, err
	}
	if err := r.mayAbout(ctx, a, org, who, permission.DeviceRead); err != nil {
		return nil, err
	}
	if who == (auth.Principal{}) {
		return events, nil
	}
	var of []quota.Event
	for _, e := range events {
		if IsAbout(e.Principal, who) {
			of = append(of, e)
		}
	}
	return of, nil
}

// SetOrgLimits changes what is set for an organisation: each limit that change
// names, to a value or, with nil, back to what holds for everybody. That is for
// the operator, except that an organisation chooses what its full queues do.
func (r *Registry) SetOrgLimits(ctx context.Context, a Actor, org auth.OrgID, change map[string]any) (Limits, error) {
	err := a.mayAdminister()
	if _, policy := change[quota.ClientQueueFull.String()]; err != nil && policy && len(change) == 1 {
		err = r.MayAlert(ctx, a, org, permission.LimitWrite)
	}
	if err != nil {
		return Limits{}, err
	}
	return r.setLimits(ctx, a, limitKey{org: org}, change)
}

// SetTypeLimits changes what is set for the devices of a type, or for a kind of
// clients as ParseKind calls it. It can only lower what holds for them.
func (r *Registry) SetTypeLimits(ctx context.Context, a Actor, org auth.OrgID, typ string, change map[string]any) (Limits, error) {
	ctx, err := r.may(ctx, a, org, permission.LimitWrite)
	if err != nil {
		return Limits{}, err
	}
	if typ == "" {
		return Limits{}, noType(typ)
	}
	for name := range change {
		if l, ok := quota.Named(name); ok && l.OfOrg() {
			return Limits{}, errs.E(errs.Invalid, "%s: is of the whole organisation and cannot be set for a device type; an administrator can set it for the organisation", name)
		}
	}
	return r.setLimits(ctx, a, limitKey{org, typ}, change)
}

// PresetLimits sets the limits of an organisation, and of its kinds of clients, that
// go by a name. What the preset does not have stays.
func (r *Registry) PresetLimits(ctx context.Context, a Actor, org auth.OrgID, name string) (Limits, error) {
	if err := a.mayAdminister(); err != nil {
		return Limits{}, err
	}
	if _, ok := quota.Preset(name); !ok {
		return Limits{}, errs.E(errs.NotFound, "there is no preset %q; there are: %s", clip(name), strings.Join(quota.Presets(), ", "))
	}
	var now Limits
	err := r.change(forOrg(ctx, org), a, func(tx *store.Tx) (effect, error) {
		e := effect{org: org, action: "org.limits", target: string(org), limits: &limitKey{org: org}, detail: map[string]any{}}
		err := presetLimits(ctx, tx, org, name, e.detail)
		if err == nil {
			now, err = readBoth(ctx, tx, limitKey{org: org})
		}
		return e, err
	})
	return now, err
}

// presetLimits sets the limits of a preset, and tells in detail what they are and were.
func presetLimits(ctx context.Context, tx *store.Tx, org auth.OrgID, name string, detail map[string]any) error {
	p, _ := quota.Preset(name)
	detail["preset"] = name
	for kind, change := range p {
		if kind != "" {
			kind = "(" + kind + ")"
		}
		before, after, err := changeLimits(ctx, tx, limitKey{org, kind}, change)
		if err != nil {
			return err
		}
		detail["limits"+kind] = after.Map()
		if before != (quota.Limits{}) {
			detail["before"+kind] = before.Map()
		}
	}
	return nil
}

func (r *Registry) setLimits(ctx context.Context, a Actor, k limitKey, change map[string]any) (Limits, error) {
	var now Limits
	err := r.change(forOrg(ctx, k.org), a, func(tx *store.Tx) (effect, error) {
		e := effect{org: k.org, action: "org.limits", target: string(k.org), limits: &k}
		if k.typ != "" {
			e.action, e.target = "type.limits", k.typ
		}
		if isKind(k.typ) {
			e.action, e.limits = "kind.limits", &limitKey{org: k.org} // for every type of it
		}
		before, after, err := changeLimits(ctx, tx, k, change)
		if err != nil {
			return e, err
		}
		e.detail = map[string]any{"limits": after.Map(), "before": before.Map()}
		now, err = readBoth(ctx, tx, k)
		return e, err
	})
	if err != nil {
		return Limits{}, err
	}
	return now, nil
}

// changeLimits changes what is set for what k names.
func changeLimits(ctx context.Context, tx *store.Tx, k limitKey, change map[string]any) (before, after quota.Limits, err error) {
	if before, err = readLimits(ctx, tx, k); err != nil {
		return before, after, err
	}
	if after, err = before.Change(change); err != nil {
		return before, after, err
	}
	update, args := `UPDATE org SET limits = $1 WHERE id = $2`, []any{storedLimits(after), k.org}
	switch {
	case isKind(k.typ):
		kinds, err := readKinds(ctx, tx, k.org)
		if err != nil {
			return before, after, err
		}
		kinds[k.typ] = after
		text, err := json.Marshal(kinds)
		if err != nil {
			return before, after, fmt.Errorf("encode limits: %w", err)
		}
		update, args[0] = `UPDATE org SET kind_limits = $1 WHERE id = $2`, string(text)
	case k.typ != "":
		update, args = `UPDATE device_type SET limits = $1 WHERE org = $2 AND id = $3`, append(args, k.typ)
	}
	_, err = tx.ExecContext(ctx, update, args...)
	return before, after, wrap("set limits", err)
}

// readKinds reads what is set for the kinds of clients of an organisation.
func readKinds(ctx context.Context, tx *store.Tx, org auth.OrgID) (map[string]quota.Limits, error) {
	var text string
	err := tx.QueryRowContext(ctx, `SELECT kind_limits FROM org WHERE id = $1`, org).Scan(&text)
	if err != nil {
		return nil, noRow(err, noOrg(org))
	}
	kinds := map[string]quota.Limits{}
	if text == "" {
		return kinds, nil
	}
	if err := json.Unmarshal([]byte(text), &kinds); err != nil {
		return nil, limitsUnread(err)
	}
	return kinds, nil
}

// readBoth reads what is set for the organisation and for the type that k names.
func readBoth(ctx context.Context, tx *store.Tx, k limitKey) (l Limits, err error) {
	if l.Org, err = readLimits(ctx, tx, limitKey{org: k.org}); err != nil || k.typ == "" {
		return l, err
	}
	if l.Type, err = readLimits(ctx, tx, k); err == nil && !isKind(k.typ) {
		l.Kind, err = kindLimits(ctx, tx, k)
	}
	return l, err
}

// kindLimits reads what is set for the kind that the devices of a type are.
func kindLimits(ctx context.Context, tx *store.Tx, k limitKey) (quota.Limits, error) {
	kinds, err := readKinds(ctx, tx, k.org)
	if err != nil || len(kinds) == 0 {
		return quota.Limits{}, err
	}
	t, err := readType(ctx, tx, k.org, k.typ)
	if kindOf(t.Class) == auth.Gateway {
		return kinds[ofGateways], err
	}
	return kinds[ofDevices], err
}

// readLimits reads what is set for what k names.
func readLimits(ctx context.Context, tx *store.Tx, k limitKey) (l quota.Limits, err error) {
	if isKind(k.typ) {
		kinds, err := readKinds(ctx, tx, k.org)
		return kinds[k.typ], err
	}
	q, args, missing := `SELECT limits FROM org WHERE id = $1`, []any{k.org}, noOrg(k.org)
	if k.typ != "" {
		q, args, missing = `SELECT limits FROM device_type WHERE org = $1 AND id = $2`, []any{k.org, k.typ}, noType(k.typ)
	}
	var text string
	switch err := tx.QueryRowContext(ctx, q, args...).Scan(&text); {
	case errors.Is(err, sql.ErrNoRows):
		return l, missing
	case err != nil:
		return l, fmt.Errorf("read limits: %w", err)
	case text == "":
		return l, nil
	}
	// A name that is not known is that of a limit of a newer version. What it
	// bounds must not go unbounded, so that it is an error.
	if err := json.Unmarshal([]byte(text), &l); err != nil {
		return l, limitsUnread(err)
	}
	return l, nil
}

func limitsUnread(err error) error {
	return errs.Wrap(errs.Unavailable, err, "the limits that are set cannot be read; the log says why")
}

func storedLimits(l quota.Limits) string {
	if l == (quota.Limits{}) {
		return ""
	}
	b, _ := json.Marshal(l) // names and numbers always marshal
	return string(b)
}

// Limits implements auth.Verifier.
func (r *Registry) Limits(ctx context.Context, org auth.OrgID, typ string) (quota.Limits, error) {
	k := limitKey{org, typ}
	l, generation, ok := r.limits.get(k)
	if ok {
		return l, nil
	}
	err := r.view(forOrg(ctx, org), func(tx *store.Tx) (err error) {
		if l, err = readLimits(ctx, tx, k); err != nil || typ == "" || isKind(typ) {
			return err
		}
		kind, err := kindLimits(ctx, tx, k)
		l = l.Over(kind)
		return err
	})
	switch {
	case err == nil:
		r.limits.put(k, l, generation)
	case errs.CodeOf(err) == errs.NotFound:
		return quota.Limits{}, nil
	}
	return l, err
}

// limitsOf returns what is set for p's organisation and for its group.
func (r *Registry) limitsOf(ctx context.Context, p auth.Principal) (org, typ quota.Limits, err error) {
	if org, err = r.Limits(ctx, p.Org, ""); err != nil {
		return org, typ, err
	}
	if name := p.LimitGroup(); name != "" {
		typ, err = r.Limits(ctx, p.Org, name)
	}
	return org, typ, err
}

// A limitKey names a device type or, without typ, an organisation.
type limitKey struct {
	org auth.OrgID
	typ string
}

// limitCacheSize is how many organisations and device types a limitCache knows;
// at some 300 bytes each a full one is 3 MB.
const limitCacheSize = 10_000

// limitCache remembers what is set. It is apart from the accounts, so that a
// change of limits costs nobody the account that is remembered of it: an
// organisation may change those of its device types as often as it likes.
type limitCache struct {
	mu         sync.RWMutex // guards the fields below
	set        map[limitKey]quota.Limits
	generation uint64 // counts what was forgotten
}

// get and put are those of cache.
func (c *limitCache) get(k limitKey) (l quota.Limits, generation uint64, ok bool) {
	c.mu.RLock()
	defer c.mu.RUnlock()
	l, ok = c.set[k]
	return l, c.generation, ok
}

func (c *limitCache) put(k limitKey, l quota.Limits, generation uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.generation != generation {
		return
	}
	if c.set == nil {
		c.set = map[limitKey]quota.Limits{}
	}
	if len(c.set) >= limitCacheSize {
		for k := range c.set { // any one
			delete(c.set, k)
			break
		}
	}
	c.set[k] = l
}

func (c *limitCache) clear() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.generation++
	c.set = nil
}
