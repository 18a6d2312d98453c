package limits

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/access"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/quota"
	"github.com/keepmq/keepmq/internal/storage/resource"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// Limits are what is set for an organisation and, if it was asked for, for a kind of
// its clients or for a device type and its kind, and for one client.
type Limits struct {
	Org  quota.Limits
	Kind quota.Limits
	Type quota.Limits
	Own  quota.Limits
	// Initial has the defaults that the organisation was created with, unless the installation sets those limits.
	Initial quota.Limits
	// Grown has the defaults that have grown with the organisation's devices.
	Grown quota.Limits
	// HideUsage says that the caller is limited to groups, and so may not see how much the
	// organisation, a kind or a type uses: that counts the messages of other groups.
	HideUsage bool
}

// Effective returns what holds where base holds for everybody.
func (l Limits) Effective(base quota.Limits) quota.Limits {
	holds := l.Type.Over(l.Kind).Under(l.Org.Over(l.Defaults(base)))
	return l.Own.Under(holds).CapSessionExpiry(base.SessionExpiry())
}

// Defaults returns what holds in the organisation if nothing is set in it.
func (l Limits) Defaults(base quota.Limits) quota.Limits { return l.Grown.Over(l.Initial.Over(base)) }

// The kinds of clients that limits can be set for. No device type has such a name.
const (
	OfDevices      = "(devices)"
	OfGateways     = "(gateways)"
	OfApplications = auth.Applications
)

// ParseKind returns how the limits of a kind of clients are called: of "devices",
// "gateways" or "applications".
func ParseKind(s string) (string, error) {
	if kind := "(" + s + ")"; isKind(kind) {
		return kind, nil
	}
	return "", errs.E(errs.NotFound, "there are limits of devices, gateways and applications, not of %q", iam.Clip(s))
}

func isKind(typ string) bool { return typ == OfDevices || typ == OfGateways || typ == OfApplications }

// OrgLimits returns what is set for an organisation.
func (r *Service) OrgLimits(ctx context.Context, a iam.Actor, org auth.OrgID) (Limits, error) {
	return r.shownLimits(ctx, a, iam.LimitKey{Org: org})
}

// TypeLimits returns what is set for a device type, or for a kind of clients as
// ParseKind calls it, and its organisation.
func (r *Service) TypeLimits(ctx context.Context, a iam.Actor, org auth.OrgID, typ string) (Limits, error) {
	if typ == "" {
		return Limits{}, records.NoType(typ)
	}
	return r.shownLimits(ctx, a, iam.LimitKey{Org: org, Type: typ})
}

func (r *Service) shownLimits(ctx context.Context, a iam.Actor, k iam.LimitKey) (Limits, error) {
	ctx, h, err := r.access.Permit(ctx, a, k.Org, rbac.LimitRead, rbac.Shared)
	if err != nil {
		return Limits{}, err
	}
	l, err := store.Read(ctx, r.core, func(tx *store.Tx) (Limits, error) {
		return r.readBoth(ctx, tx, k)
	})
	if err != nil {
		return Limits{}, err
	}
	l.HideUsage = h.Limited
	if l.HideUsage { // a grown default tells the number of devices
		return l, nil
	}
	return r.withGrown(ctx, k, l)
}

// withGrown completes the limits of a whole organisation.
func (r *Service) withGrown(ctx context.Context, k iam.LimitKey, l Limits) (_ Limits, err error) {
	if k.Type == "" {
		l.Grown, err = r.grown(ctx, k.Org)
	}
	return l, err
}

// LimitEvents returns those of events, which are of org, that a may see: of who or,
// with the zero who, of everybody. They name devices and clients, so that an operator
// of the installation, who may see limits, does not see them.
func (r *Service) LimitEvents(ctx context.Context, a iam.Actor, org auth.OrgID, who auth.Principal, events []quota.Event) ([]quota.Event, error) {
	if _, _, err := r.access.Permit(ctx, a, org, rbac.LimitRead, rbac.Shared); err != nil {
		return nil, err
	}
	if err := r.access.May(ctx, a, org, rbac.DeviceRead, access.About(who)); err != nil {
		return nil, err
	}
	if who == (auth.Principal{}) {
		return events, nil
	}
	var of []quota.Event
	for _, e := range events {
		if access.IsAbout(e.Principal, who) {
			of = append(of, e)
		}
	}
	namesOthers := slices.ContainsFunc(of, func(e quota.Event) bool { return e.FullOwner != "" })
	if namesOthers && r.access.May(ctx, a, org, rbac.DeviceRead, rbac.WholeOrg) != nil {
		for i := range of {
			of[i].FullOwner, of[i].FullClient = "", "" // the session may be another customer's
		}
	}
	return of, nil
}

// SetOrgLimits changes what is set for an organisation: each limit that change
// names, to a value or, with nil, back to what holds for everybody. That is for
// the operator, except that an organisation chooses what its full queues do, and when its sessions expire.
func (r *Service) SetOrgLimits(ctx context.Context, a iam.Actor, org auth.OrgID, change map[string]any) (Limits, error) {
	err := a.MayAdminister()
	if err != nil && onlyChosen(change) {
		err = r.access.May(ctx, a, org, rbac.LimitWrite, rbac.WholeOrg)
	}
	if err != nil {
		return Limits{}, err
	}
	agreed := change[DiscardHistory] == true || resource.IsApplying(ctx) || resource.IsImporting(ctx) // apply has shown the impact
	change = maps.Clone(change)
	delete(change, DiscardHistory)
	if !agreed {
		if err := r.refuseToDiscardHistory(ctx, org, change); err != nil {
			return Limits{}, err
		}
	}
	return r.setLimits(ctx, a, iam.LimitKey{Org: org}, change)
}

// DiscardHistory is the field of a change of limits that allows it to make recorded readings give way.
const DiscardHistory = "discard_history"

// refuseToDiscardHistory refuses a change that lowers the limit of the history below its size.
func (r *Service) refuseToDiscardHistory(ctx context.Context, org auth.OrgID, change map[string]any) error {
	if _, named := change[quota.OrgHistoryBytes.String()]; !named || r.HistoryBytes == nil {
		return nil
	}
	set, err := quota.Limits{}.Change(change)
	if err != nil {
		return err
	}
	present, err := r.Effective(ctx, org)
	if err != nil {
		return err
	}
	set = set.Over(r.base)
	wanted := set.Get(quota.OrgHistoryBytes)
	if wanted >= present.Get(quota.OrgHistoryBytes) {
		return nil
	}
	used, err := r.HistoryBytes(ctx, org)
	if err != nil || used <= wanted {
		return err
	}
	return errs.E(errs.Conflict, "%s: the history has %d bytes, so with %d its oldest readings would give way for good; "+
		"if that is meant, run keepmq limit set with --discard-history, or send %s", quota.OrgHistoryBytes, used, wanted, DiscardHistory)
}

// onlyChosen reports whether change names some limits, and only such that an organisation chooses itself.
func onlyChosen(change map[string]any) bool {
	for name := range change {
		if l, ok := quota.Named(name); !ok || !l.Chosen() {
			return false
		}
	}
	return len(change) > 0
}

// SetTypeLimits changes what is set for the devices of a type, or for a kind of
// clients as ParseKind calls it. It can only lower what holds for them.
func (r *Service) SetTypeLimits(ctx context.Context, a iam.Actor, org auth.OrgID, typ string, change map[string]any) (Limits, error) {
	ctx, _, err := r.access.Permit(ctx, a, org, rbac.LimitWrite, rbac.WholeOrg)
	if err != nil {
		return Limits{}, err
	}
	if typ == "" {
		return Limits{}, records.NoType(typ)
	}
	for name := range change {
		if l, ok := quota.Named(name); ok && l.OfOrg() {
			return Limits{}, errs.E(errs.Invalid, "%s: applies to the whole organisation and cannot be set for a device type; an administrator can set it for the organisation", name)
		}
	}
	return r.setLimits(ctx, a, iam.LimitKey{Org: org, Type: typ}, change)
}

// PresetLimits sets the limits of an organisation, and of its kinds of clients, that
// go by a name. What the preset does not have stays.
func (r *Service) PresetLimits(ctx context.Context, a iam.Actor, org auth.OrgID, name string) (Limits, error) {
	if err := a.MayAdminister(); err != nil {
		return Limits{}, err
	}
	if _, ok := quota.Preset(name); !ok {
		return Limits{}, errs.E(errs.NotFound, "there is no preset %q; there are: %s", iam.Clip(name), strings.Join(quota.Presets(), ", "))
	}
	var now Limits
	err := r.core.Change(iam.ForOrg(ctx, org), a, func(tx *store.Tx) (iam.Effect, error) {
		e := iam.Effect{Org: org, Action: "org.limits", Target: string(org), Limits: &iam.LimitKey{Org: org}, Detail: map[string]any{}}
		err := PresetLimits(ctx, tx, org, name, e.Detail)
		if err == nil {
			now, err = r.readBoth(ctx, tx, iam.LimitKey{Org: org})
		}
		return e, err
	})
	if err != nil {
		return Limits{}, err
	}
	return r.withGrown(ctx, iam.LimitKey{Org: org}, now)
}

// PresetLimits sets the limits of a preset, and tells in detail what they are and were.
func PresetLimits(ctx context.Context, tx *store.Tx, org auth.OrgID, name string, detail map[string]any) error {
	p, _ := quota.Preset(name)
	detail["preset"] = name
	for kind, change := range p {
		if kind != "" {
			kind = "(" + kind + ")"
		}
		before, after, err := changeLimits(ctx, tx, iam.LimitKey{Org: org, Type: kind}, change)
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

// Unset unsets the limits that pick returns, given those that are set. Both are by kind of client, with "" for the organisation.
func Unset(ctx context.Context, tx *store.Tx, org auth.OrgID, pick func(set map[string]quota.Limits) map[string][]quota.Limit) (err error) {
	types := map[string]string{"": "", "devices": OfDevices, "gateways": OfGateways, "applications": OfApplications}
	set := map[string]quota.Limits{}
	for kind, typ := range types {
		set[kind], err = readLimits(ctx, tx, iam.LimitKey{Org: org, Type: typ})
		if err != nil {
			return err
		}
	}
	for kind, picked := range pick(set) {
		change := map[string]any{}
		for _, l := range picked {
			change[l.String()] = nil
		}
		if _, _, err := changeLimits(ctx, tx, iam.LimitKey{Org: org, Type: types[kind]}, change); err != nil {
			return err
		}
	}
	return nil
}

func (r *Service) setLimits(ctx context.Context, a iam.Actor, k iam.LimitKey, change map[string]any) (Limits, error) {
	var now Limits
	err := r.core.Change(iam.ForOrg(ctx, k.Org), a, func(tx *store.Tx) (iam.Effect, error) {
		e := iam.Effect{Org: k.Org, Action: "org.limits", Target: string(k.Org), Limits: &k}
		if k.Type != "" {
			e.Action, e.Target = "type.limits", k.Type
		}
		if isKind(k.Type) {
			e.Action, e.Limits = "kind.limits", &iam.LimitKey{Org: k.Org} // for every type of it
		}
		before, after, err := changeLimits(ctx, tx, k, change)
		if err != nil {
			return e, err
		}
		e.Detail = map[string]any{"limits": after.Map(), "before": before.Map()}
		if was, is := before.Over(r.base), after.Over(r.base); is.SessionExpiry() > was.SessionExpiry() {
			iam.Warn(ctx, tx, "sessions that are offline now keep the expiry that their clients were given; the longer one begins with a client's next connection")
		}
		now, err = r.readBoth(ctx, tx, k)
		return e, err
	})
	if err != nil {
		return Limits{}, err
	}
	return r.withGrown(ctx, k, now)
}

// changeLimits changes what is set for what k names.
func changeLimits(ctx context.Context, tx *store.Tx, k iam.LimitKey, change map[string]any) (before, after quota.Limits, err error) {
	if before, err = readLimits(ctx, tx, k); err != nil {
		return before, after, err
	}
	if after, err = before.Change(change); err != nil {
		return before, after, err
	}
	update, args := `UPDATE org SET limits = $1 WHERE id = $2`, []any{storedLimits(after), k.Org}
	switch {
	case isKind(k.Type):
		kinds, err := readKinds(ctx, tx, k.Org)
		if err != nil {
			return before, after, err
		}
		kinds[k.Type] = after
		text, err := json.Marshal(kinds)
		if err != nil {
			return before, after, fmt.Errorf("encode limits: %w", err)
		}
		update, args[0] = `UPDATE org SET kind_limits = $1 WHERE id = $2`, string(text)
	case k.Type != "":
		update, args = `UPDATE device_type SET limits = $1 WHERE org = $2 AND id = $3`, append(args, k.Type)
	}
	_, err = tx.ExecContext(ctx, update, args...)
	return before, after, errs.While("set limits", err)
}

// readKinds reads what is set for the kinds of clients of an organisation.
func readKinds(ctx context.Context, tx *store.Tx, org auth.OrgID) (map[string]quota.Limits, error) {
	text, err := store.Value[string](ctx, tx, `SELECT kind_limits FROM org WHERE id = $1`, org)
	if err != nil {
		return nil, store.NoRow(err, iam.NoOrg(org))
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
func (r *Service) readBoth(ctx context.Context, tx *store.Tx, k iam.LimitKey) (l Limits, err error) {
	if l.Initial, err = r.readInitial(ctx, tx, k.Org); err != nil {
		return l, err
	}
	if l.Org, err = readLimits(ctx, tx, iam.LimitKey{Org: k.Org}); err != nil || k.Type == "" {
		return l, err
	}
	if l.Type, err = readLimits(ctx, tx, k); err == nil && !isKind(k.Type) {
		l.Kind, err = kindLimits(ctx, tx, k)
	}
	return l, err
}

// readInitial reads the defaults that an organisation was created with. They are not stored among
// what is set, so that a reset returns to them, and so that the installation's configuration comes first.
func (r *Service) readInitial(ctx context.Context, tx *store.Tx, org auth.OrgID) (quota.Limits, error) {
	drops, err := store.Value[bool](ctx, tx, `SELECT drops_by_default FROM org WHERE id = $1`, org)
	if err != nil {
		return quota.Limits{}, store.NoRow(err, iam.NoOrg(org))
	}
	if !drops || r.configured.Get(quota.ClientQueueFull) != 0 {
		return quota.Limits{}, nil
	}
	return quota.Limits{}.With(quota.ClientQueueFull, quota.DropOldest), nil
}

// kindLimits reads what is set for the kind that the devices of a type are.
func kindLimits(ctx context.Context, tx *store.Tx, k iam.LimitKey) (quota.Limits, error) {
	kinds, err := readKinds(ctx, tx, k.Org)
	if err != nil || len(kinds) == 0 {
		return quota.Limits{}, err
	}
	t, err := records.ReadType(ctx, tx, k.Org, k.Type)
	if records.KindOf(t.Class) == auth.Gateway {
		return kinds[OfGateways], err
	}
	return kinds[OfDevices], err
}

// readLimits reads what is set for what k names.
func readLimits(ctx context.Context, tx *store.Tx, k iam.LimitKey) (l quota.Limits, err error) {
	if isKind(k.Type) {
		kinds, err := readKinds(ctx, tx, k.Org)
		return kinds[k.Type], err
	}
	q, args, missing := `SELECT limits FROM org WHERE id = $1`, []any{k.Org}, iam.NoOrg(k.Org)
	if k.Type != "" {
		q, args, missing = `SELECT limits FROM device_type WHERE org = $1 AND id = $2`, []any{k.Org, k.Type}, records.NoType(k.Type)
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

// Limits returns the limits that hold for a type of client in an organisation.
func (r *Service) Limits(ctx context.Context, org auth.OrgID, typ string) (quota.Limits, error) {
	k := iam.LimitKey{Org: org, Type: typ}
	l, generation, ok := r.cached.get(k)
	if ok {
		return l, nil
	}
	err := r.core.View(iam.ForOrg(ctx, org), func(tx *store.Tx) (err error) {
		if l, err = readLimits(ctx, tx, k); err != nil || isKind(typ) {
			return err
		}
		if typ == "" {
			initial, err := r.readInitial(ctx, tx, org)
			l = l.Over(initial)
			return err
		}
		kind, err := kindLimits(ctx, tx, k)
		l = l.Over(kind)
		return err
	})
	switch {
	case err == nil:
		r.cached.put(k, l, generation)
	case errs.CodeOf(err) == errs.NotFound:
		return quota.Limits{}, nil
	}
	return l, err
}

// LimitsOf returns what is set for p's organisation and for its group.
func LimitsOf(ctx context.Context, r *Service, p auth.Principal) (org, typ quota.Limits, err error) {
	if org, err = r.Limits(ctx, p.Org, ""); err != nil {
		return org, typ, err
	}
	if name := p.LimitGroup(); name != "" {
		typ, err = r.Limits(ctx, p.Org, name)
	}
	return org, typ, err
}

// limitCacheSize is how many organisations and device types a limitCache knows;
// at some 300 bytes each a full one is 3 MB.
const limitCacheSize = 10_000

// limitCache remembers what is set. It is apart from the accounts, so that a
// change of limits costs nobody the account that is remembered of it: an
// organisation may change those of its device types as often as it likes.
type limitCache struct {
	mu         sync.RWMutex // guards the fields below
	set        map[iam.LimitKey]quota.Limits
	generation uint64 // counts what was forgotten
}

// get and put are those of cache.
func (c *limitCache) get(k iam.LimitKey) (l quota.Limits, generation uint64, ok bool) {
	c.mu.RLock()
	defer c.mu.RUnlock()
	l, ok = c.set[k]
	return l, c.generation, ok
}

func (c *limitCache) put(k iam.LimitKey, l quota.Limits, generation uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.generation != generation {
		return
	}
	if c.set == nil {
		c.set = map[iam.LimitKey]quota.Limits{}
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
