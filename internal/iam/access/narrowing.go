package access

import (
	"context"
	"slices"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// namedAsNarrowed is how many belongings the warning of a RightsWatch names. It counts the rest.
const namedAsNarrowed = 4

// A RightsWatch finds the API keys, links, routes and automations that lose rights through a change, and the invitations that it stops.
// Start it before the change, and ask it afterwards, in the same transaction.
type RightsWatch struct {
	guard   *Guard
	org     auth.OrgID
	person  string // the only account that is watched, if that is a person
	running []Belonging
	before  []rbac.Held // of each of running
	working []Belonging // those whose Handler has IsStopped, and that were not stopped
}

// WatchRights notes the present rights of all that runs on some accounts. It checks no permission.
func (r *Guard) WatchRights(ctx context.Context, tx *store.Tx, org auth.OrgID, accounts ...auth.Principal) (*RightsWatch, error) {
	w := &RightsWatch{guard: r, org: org}
	if len(accounts) == 0 {
		return w, nil
	}
	if len(accounts) == 1 && accounts[0].Kind == auth.Person {
		w.person = accounts[0].ID
	}
	running, owners, err := r.runningOn(ctx, tx, org, accounts)
	if err != nil {
		return nil, err
	}
	w.running = running
	if err := w.noteWorking(ctx, tx, owners); err != nil {
		return nil, err
	}
	w.before, err = w.readRights(ctx, tx)
	return w, err
}

// noteWorking fills w.working with the belongings of owners.
func (w *RightsWatch) noteWorking(ctx context.Context, tx *store.Tx, owners Owners) error {
	for _, handler := range w.guard.handlers {
		if handler.IsStopped == nil {
			continue
		}
		some, err := handler.List(ctx, tx, w.org, owners)
		if err != nil {
			return err
		}
		for _, b := range handler.claim(some) {
			isStopped, err := handler.IsStopped(ctx, tx, w.org, b.ID)
			if err != nil {
				return err
			}
			if !isStopped {
				w.working = append(w.working, b)
			}
		}
	}
	return nil
}

// WatchAllRights is WatchRights for a change that may concern any account of an organisation.
func (r *Guard) WatchAllRights(ctx context.Context, tx *store.Tx, org auth.OrgID) (*RightsWatch, error) {
	const q = `SELECT 5, person FROM member WHERE org = $1 UNION SELECT maker_kind, maker FROM application WHERE org = $1`
	accounts, err := store.Collect(ctx, tx, func(p *auth.Principal) []any { return []any{&p.Kind, &p.ID} }, q, org)
	if err != nil {
		return nil, errs.While("list owners", err)
	}
	return r.WatchRights(ctx, tx, org, accounts...)
}

// readRights returns the rights that each belonging can use. A suspension or an expiry of the owner does not
// count, since the loss shows as soon as that ends.
func (w *RightsWatch) readRights(ctx context.Context, tx *store.Tx) ([]rbac.Held, error) {
	known := map[auth.Principal]rbac.Held{}
	all := make([]rbac.Held, len(w.running))
	for i, b := range w.running {
		holder, uses := b.Owner, b.Uses
		if b.IsKey() {
			holder, uses = auth.Principal{Kind: auth.Application, ID: b.ID}, rbac.All
		}
		if _, isKnown := known[holder]; !isKnown {
			standing, err := records.ReadStanding(ctx, tx, w.org, holder, w.guard.core.Now())
			if err != nil {
				return nil, err
			}
			known[holder] = standing.Rights
		}
		all[i] = known[holder].Within(rbac.Rights{Set: uses, Limited: len(b.Groups) > 0, Groups: b.Groups})
	}
	return all, nil
}

// Narrowed returns the belongings that have lost permissions or devices since the watch began, and the lost permissions.
func (w *RightsWatch) Narrowed(ctx context.Context, tx *store.Tx) (narrowed []Belonging, lost rbac.Set, err error) {
	after, err := w.readRights(ctx, tx)
	if err != nil {
		return nil, 0, err
	}
	for i, b := range w.running {
		isLost := func(part rbac.Rights) bool { return !after[i].Covers(part) }
		if slices.ContainsFunc(w.before[i], isLost) {
			narrowed = append(narrowed, b)
			lost |= w.before[i].Set() &^ after[i].Set()
		}
	}
	return narrowed, lost, nil
}

// Warn tells the actor, whose rights are h, of the stopped and the Narrowed belongings once tx has committed.
func (w *RightsWatch) Warn(ctx context.Context, tx *store.Tx, a iam.Actor, h rbac.Holder) error {
	if err := w.warnOfStopped(ctx, tx, a, h); err != nil {
		return err
	}
	narrowed, lost, err := w.Narrowed(ctx, tx)
	if err != nil || len(narrowed) == 0 {
		return err
	}
	names, err := NameBelongings(ctx, tx, a, h, w.org, w.person, narrowed, namedAsNarrowed)
	if err != nil {
		return err
	}
	if lost == 0 {
		iam.Warn(ctx, tx, "this narrows: %s; they lose access to some devices, which stops a route, an automation or a link", names)
		return nil
	}
	iam.Warn(ctx, tx, "this narrows: %s; they lose: %s", names, lost)
	return nil
}

func (w *RightsWatch) warnOfStopped(ctx context.Context, tx *store.Tx, a iam.Actor, h rbac.Holder) error {
	var stopped []Belonging
	for _, b := range w.working {
		isStopped, err := b.Handler.IsStopped(ctx, tx, w.org, b.ID)
		if err != nil {
			return err
		}
		if isStopped {
			stopped = append(stopped, b)
		}
	}
	if len(stopped) == 0 {
		return nil
	}
	names, err := NameBelongings(ctx, tx, a, h, w.org, w.person, stopped, namedAsNarrowed)
	if err != nil {
		return err
	}
	iam.Warn(ctx, tx, "this stops: %s; whoever made them no longer has the rights that they give", names)
	return nil
}
