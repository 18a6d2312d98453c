package automation

import (
	"context"
	"encoding/json"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/access"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// readPermissions decide which devices an automation finds, and what a report shows.
var readPermissions = rbac.Of(rbac.DeviceRead, rbac.EventReceive, rbac.CommandReceive, rbac.AlertRead)

// whyOwnerIsGone distinguishes a membership that has expired from one that somebody has ended.
func (s *Service) whyOwnerIsGone(ctx context.Context, x *record) (string, error) {
	owner, err := store.Read(ctx, s.cfg.DB, func(tx *store.Tx) (records.Standing, error) {
		return records.ReadStanding(ctx, tx, x.org, x.owner.Principal, s.now())
	})
	if x.owner.HasEnded() || owner.Lapse != records.OwnerExpired && owner.Lapse != records.OwnerSignInDue {
		return errs.Message(errOwnerGone), err
	}
	return owner.Lapse.Explain("resume it to take it over"), err
}

// Belongings returns the handler that lists, hands over and ends the automations and reports of an account that leaves.
func (s *Service) Belongings() *access.Handler {
	return &access.Handler{Read: seeAllPermissions, Lasting: true, List: listOwned, End: s.endOwned, Orphan: s.orphan, HandOver: s.handOver}
}

func listOwned(ctx context.Context, tx *store.Tx, org auth.OrgID, owners access.Owners) ([]access.Belonging, error) {
	names, err := store.Column[string](ctx, tx, `SELECT DISTINCT owner FROM automation WHERE org = $1 ORDER BY owner`, org)
	if err != nil {
		return nil, errs.While("list the owners of automations", err)
	}
	var owned []access.Belonging
	for _, name := range names {
		owner, err := records.ParseWho(name)
		if err != nil || !owners.Has(owner) { // an owner that is not an account, such as the server, never leaves
			continue
		}
		found, err := readRecords(ctx, tx, `org = $1 AND owner = $2 ORDER BY name`, org, name)
		if err != nil {
			return nil, err
		}
		for _, x := range found {
			if !x.owner.HasEnded() {
				owned = append(owned, x.belonging())
			}
		}
	}
	return owned, nil
}

func (x *record) belonging() access.Belonging {
	needs, _ := x.needs()
	b := access.Belonging{Kind: "automation", ID: x.id, Name: x.Name, Owner: x.owner.Principal, Needs: rbac.Of(needs...), NeedsAll: true,
		Idle: x.Paused && x.reason != errs.Message(errOwnerGone)}
	b.Uses, b.Groups = b.Needs|readPermissions, x.within()
	if x.Group != "" {
		b.Groups = []string{x.Group}
	}
	if x.Report != "" {
		b.Kind = "report"
	}
	switch {
	case x.damaged:
		b.Ends = errs.Message(errDamaged)
	case x.isPersonal() && b.Owner.Kind == auth.Person:
		b.Ends = "it is personal; create your own"
	case x.UntilCleared != "":
		b.Note = "ending it switches nothing off"
	}
	return b
}

func (s *Service) endOwned(ctx context.Context, tx *store.Tx, b access.Belonging, e *iam.Effect) error {
	x, err := readRecord(ctx, tx, e.Org, b.ID)
	if err != nil {
		return err
	}
	if err := s.stopRuns(ctx, tx, x, reasonDeleted); err != nil {
		return err
	}
	if err := s.leaveOn(ctx, tx, x, errs.Message(errOwnerGone)); err != nil {
		return err
	}
	e.Action, e.Target, e.Detail = "automation.delete", x.id, map[string]any{"name": x.Name}
	return store.Exec(ctx, tx, `DELETE FROM automation WHERE org = $1 AND id = $2`, x.org, x.id)
}

// orphan takes the rights from an automation. The next sweep then pauses it, with an alert.
func (s *Service) orphan(ctx context.Context, tx *store.Tx, b access.Belonging, e *iam.Effect) error {
	x, err := readRecord(ctx, tx, e.Org, b.ID)
	if err != nil {
		return err
	}
	rights, err := json.Marshal(x.owner.Ended())
	if err != nil {
		return err
	}
	const q = `UPDATE automation SET rights = $3, changed_at = changed_at + 1 WHERE org = $1 AND id = $2`
	return store.Exec(ctx, tx, q, x.org, x.id, string(rights))
}

// handOver also resumes an automation that was paused only because its owner had lapsed.
func (s *Service) handOver(ctx context.Context, tx *store.Tx, b access.Belonging, to iam.StoredActor, e *iam.Effect) error {
	x, err := readRecord(ctx, tx, e.Org, b.ID)
	if err != nil {
		return err
	}
	if x.isPersonal() {
		return errs.E(errs.Invalid, "it is personal, and can only stay with the API key that owns it")
	}
	x.owner, x.TakenOver = x.owner.HandedTo(to), true
	x.changed = x.changed.Add(time.Microsecond)
	if x.Paused && x.reason == errs.Message(errOwnerGone) {
		x.Paused, x.reason = false, ""
		x.plan(s.now())
	}
	if err := x.checkNameIsFree(ctx, tx); err != nil {
		return err
	}
	e.Action, e.Target = "automation.update", x.id
	e.Detail = map[string]any{"name": x.Name, "trigger": x.triggerWords(), "action": x.actionField(), "paused": x.Paused, "owner": x.ownerName()}
	tx.OnCommit(s.triggered.Notify)
	return x.write(ctx, tx, s.now())
}
