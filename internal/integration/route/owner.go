package route

import (
	"cmp"
	"context"

	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/access"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// routeUses are the permissions that decide what a route carries.
var routeUses = rbac.Of(rbac.BridgeWrite, rbac.EventReceive, rbac.CommandReceive, rbac.MonitorReceive, rbac.EventPublish, rbac.CommandPublish)

// ownerProblem describes why the owner of a route is no longer valid and how to fix that, or returns "".
func (s *Service) ownerProblem(ctx context.Context, r *record) (string, error) {
	const remedy = "take the route over with keepmq route set"
	ctx = iam.ForOrg(ctx, r.key.Org)
	return store.Read(ctx, s.cfg.DB, func(tx *store.Tx) (string, error) {
		ended, err := r.ownerHasEnded(ctx, tx)
		if err != nil {
			return "", err
		}
		owner, err := records.ReadStanding(ctx, tx, r.key.Org, r.Owner.Principal, now())
		if ended || owner.Lapse == records.OwnerRemoved {
			return ownerGone + "; " + remedy, err
		}
		return owner.Lapse.Explain(remedy), err
	})
}

// ownerHasEnded reports whether the membership in which r was last saved is over, even if its owner has joined again.
func (r *record) ownerHasEnded(ctx context.Context, tx *store.Tx) (bool, error) {
	if r.Owner.HasEnded() {
		return true, nil
	}
	return records.JoinedAfter(ctx, tx, r.key.Org, r.Owner.Principal, r.Updated)
}

// Belongings returns how the routes of a member who leaves are listed, handed over and ended.
func (s *Service) Belongings() *access.Handler {
	return &access.Handler{
		Read: rbac.Of(rbac.BridgeRead), Write: rbac.Of(rbac.BridgeWrite), Lasting: true,
		List: listOwned, End: s.endOwned, Orphan: s.orphan, HandOver: s.handOver,
	}
}

// ChosenAddresses returns how the removal of a member finds and pauses the routes whose address the member chose.
func (s *Service) ChosenAddresses() *access.Handler {
	return &access.Handler{Read: rbac.Of(rbac.BridgeRead), Write: rbac.Of(rbac.BridgeWrite), ListSeen: listChosen, Renew: s.pauseChosen}
}

func listChosen(ctx context.Context, tx *store.Tx, org auth.OrgID, _ string, owners access.Owners) ([]access.Belonging, error) {
	all, err := readRecords(ctx, tx, org)
	if err != nil || len(all) == 0 {
		return nil, err
	}
	choosers, err := access.AddressChoosers(ctx, tx, org, "route")
	if err != nil {
		return nil, err
	}
	var chosen []access.Belonging
	for _, r := range all {
		sendsOut := kindOf(r.Spec.To).Name != ""
		if chooser := cmp.Or(choosers[r.name], r.Owner.Principal); sendsOut && owners.Has(chooser) {
			chosen = append(chosen, owners.Sender("route", r.name, r.name, chooser))
		}
	}
	return chosen, nil
}

func (s *Service) pauseChosen(ctx context.Context, tx *store.Tx, b access.Belonging, e *iam.Effect) (secret.String, error) {
	r, err := s.readToChange(ctx, tx, e.Org, b.ID)
	if err != nil {
		return secret.String{}, err
	}
	const adopt = `UPDATE route SET paused_by_restore = FALSE WHERE org = $1 AND id = $2` // so that resume-routes leaves it paused
	if err := store.Exec(ctx, tx, adopt, e.Org, r.key.ID); err != nil {
		return secret.String{}, err
	}
	r.paused = true
	e.Action, e.Target = "route.pause", r.name
	return secret.String{}, r.write(ctx, tx)
}

func listOwned(ctx context.Context, tx *store.Tx, org auth.OrgID, owners access.Owners) ([]access.Belonging, error) {
	all, err := readRecords(ctx, tx, org)
	if err != nil {
		return nil, err
	}
	var owned []access.Belonging
	for _, r := range all {
		if !owners.Has(r.Owner.Principal) {
			continue
		}
		ended, err := r.ownerHasEnded(ctx, tx)
		if err != nil {
			return nil, err
		}
		if ended {
			continue
		}
		owned = append(owned, access.Belonging{Kind: "route", ID: r.name, Name: r.name, Owner: r.Owner.Principal, Idle: r.paused, Groups: r.devices().Groups,
			Uses: routeUses, Needs: rbac.Of(rbac.BridgeWrite), Note: "from " + r.Spec.From + " to " + r.Spec.To + "; ending it deletes its backlog"})
	}
	return owned, nil
}

// readToChange returns a route that tx is about to change, and arranges for its workers to apply the change.
func (s *Service) readToChange(ctx context.Context, tx *store.Tx, org auth.OrgID, name string) (*record, error) {
	all, err := readRecords(ctx, tx, org)
	if err != nil {
		return nil, err
	}
	tx.OnCommit(s.cfg.Runner.Wake)
	return caller{}.pick(all, name)
}

func (s *Service) endOwned(ctx context.Context, tx *store.Tx, b access.Belonging, e *iam.Effect) error {
	r, err := s.readToChange(ctx, tx, e.Org, b.ID)
	if err != nil {
		return err
	}
	e.Action, e.Target, e.Detail = "route.delete", r.name, map[string]any{"to": r.Spec.To}
	return r.delete(ctx, tx)
}

func (s *Service) orphan(ctx context.Context, tx *store.Tx, b access.Belonging, e *iam.Effect) error {
	r, err := s.readToChange(ctx, tx, e.Org, b.ID)
	if err != nil {
		return err
	}
	r.Owner = r.Owner.Ended()
	return r.write(ctx, tx)
}

func (s *Service) handOver(ctx context.Context, tx *store.Tx, b access.Belonging, to iam.StoredActor, e *iam.Effect) error {
	r, err := s.readToChange(ctx, tx, e.Org, b.ID)
	if err != nil {
		return err
	}
	r.Owner, r.Updated = r.Owner.HandedTo(to), now()
	e.Action, e.Target, e.Detail = "route.update", r.name, r.detail()
	e.Detail["owner"] = to.Principal.String()
	return r.write(ctx, tx)
}
