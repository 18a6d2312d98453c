package leavers

import (
	"context"
	"slices"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/access"
	"github.com/keepmq/keepmq/internal/iam/people"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/sealed"
	"github.com/keepmq/keepmq/internal/storage/store"
)

func ownedBy(owners access.Owners, all []access.Belonging) []access.Belonging {
	return slices.DeleteFunc(all, func(b access.Belonging) bool { return !owners.Has(b.Owner) })
}

// invitations handles open invitations. None is handed over, since its code would let the leaver in again.
func (r *Service) invitations() *access.Handler {
	list := func(ctx context.Context, tx *store.Tx, org auth.OrgID, owners access.Owners) ([]access.Belonging, error) {
		scan := func(b *access.Belonging, row store.Scanner) error {
			var key string
			b.Kind, b.Ends, b.Owner.Kind = "invitation", "they may know its code; invite that person again", auth.Person
			err := row.Scan(&b.ID, sealed.InvitationEmail.Into(&b.Name, &org, &b.ID), &b.Owner.ID, &key)
			if key != "" {
				b.Owner = keyOf(org, key)
			}
			return err
		}
		const q = `SELECT id, email, maker, maker_key FROM invitation WHERE org = $1 AND expires_at > $2 ORDER BY id`
		all, err := sealed.List(ctx, tx, scan, q, org, r.core.Now().UnixMicro())
		return ownedBy(owners, all), errs.While("list invitations", err)
	}
	end := func(ctx context.Context, tx *store.Tx, b access.Belonging, e *iam.Effect) error {
		e.Action, e.Target = "invitation.delete", b.ID
		return store.Exec(ctx, tx, `DELETE FROM invitation WHERE org = $1 AND id = $2`, e.Org, b.ID)
	}
	isStopped := func(ctx context.Context, tx *store.Tx, org auth.OrgID, id string) (bool, error) {
		return people.IsInvitationStopped(ctx, r.access, tx, org, id, r.core.Now())
	}
	return &access.Handler{Read: rbac.Of(rbac.MemberRead), OnSide: records.Side.CheckInvitation, List: list, IsStopped: isStopped, End: end}
}

// batches handles the enrolment tokens for many devices. One that an API key has made can stay with that key.
func (r *Service) batches() *access.Handler {
	const q = `SELECT id, description, maker_kind, maker FROM enrolment_batch WHERE org = $1 AND ended_at = 0 AND expires_at > $2 ORDER BY id`
	end := func(ctx context.Context, tx *store.Tx, b access.Belonging, e *iam.Effect) error {
		e.Action, e.Target, e.Renew = "batch.end", b.ID, []auth.Principal{{Org: e.Org}}
		return store.Exec(ctx, tx, `UPDATE enrolment_batch SET ended_at = $3 WHERE org = $1 AND id = $2`, e.Org, b.ID, r.core.Now().UnixMicro())
	}
	return r.enrolmentTokens(q, end)
}

// enrolments handles the unused enrolment tokens for one device.
func (r *Service) enrolments() *access.Handler {
	const q = `SELECT id, type || ':' || device, maker_kind, maker FROM enrolment WHERE org = $1 AND key_hash IS NULL AND expires_at > $2 ORDER BY id`
	end := func(ctx context.Context, tx *store.Tx, b access.Belonging, e *iam.Effect) error {
		e.Action, e.Target, e.Detail = "enrolment.delete", b.Name, map[string]any{"enrolment": b.ID}
		return store.Exec(ctx, tx, `DELETE FROM enrolment WHERE org = $1 AND id = $2`, e.Org, b.ID)
	}
	return r.enrolmentTokens(q, end)
}

// enrolmentTokens handles the tokens that a query selects for an organisation and the present time.
func (r *Service) enrolmentTokens(query string, end access.Step) *access.Handler {
	list := func(ctx context.Context, tx *store.Tx, org auth.OrgID, owners access.Owners) ([]access.Belonging, error) {
		scan := func(b *access.Belonging, row store.Scanner) error {
			b.Kind = "enrolment"
			err := row.Scan(&b.ID, &b.Name, &b.Owner.Kind, &b.Owner.ID)
			if b.Owner.Kind == auth.Person {
				b.Ends = "they know its token; create another. Enrolled devices stay"
			} else {
				b.Secret, b.Note = true, "they may know its token, which cannot be replaced, only ended"
			}
			return err
		}
		all, err := store.List(ctx, tx, scan, query, org, r.core.Now().UnixMicro())
		return ownedBy(owners, all), errs.While("list enrolment tokens", err)
	}
	return &access.Handler{Read: rbac.Of(rbac.CredentialRead), List: list, End: end}
}

// sessions handles the sessions with which a sign-in application acts in a member's name.
func (r *Service) sessions() *access.Handler {
	list := func(ctx context.Context, tx *store.Tx, org auth.OrgID, owners access.Owners) (all []access.Belonging, _ error) {
		for owner := range owners {
			if owner.Kind != auth.Person {
				continue
			}
			const q = `SELECT DISTINCT app FROM person_session WHERE person = $1 AND within = $2 AND app <> '' ORDER BY app`
			apps, err := store.Column[string](ctx, tx, q, owner.ID, org)
			if err != nil {
				return nil, errs.While("list sessions", err)
			}
			for _, app := range apps {
				all = append(all, access.Belonging{Kind: "sign-in", ID: app, Owner: owner, Ends: "this application works in their name"})
			}
		}
		return all, nil
	}
	end := func(ctx context.Context, tx *store.Tx, b access.Belonging, e *iam.Effect) error {
		return store.Exec(ctx, tx, `DELETE FROM person_session WHERE person = $1 AND within = $2 AND app = $3`, b.Owner.ID, e.Org, b.ID)
	}
	return &access.Handler{Read: rbac.Of(rbac.ApplicationRead), List: list, End: end}
}
