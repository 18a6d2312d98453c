package dashboard

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"

	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/access"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

const linkRemedy = "create a new link"

// linkProblem returns why a link does not open, or "". It tries the link, so that a list cannot disagree with it.
func (s *Service) linkProblem(ctx context.Context, org auth.OrgID, l Link) (problem string, err error) {
	ctx = iam.ForOrg(ctx, org)
	err = s.DB.View(ctx, func(tx *store.Tx) error {
		problem, err = s.storedProblem(ctx, tx, org, l)
		return err
	})
	if err != nil || problem != "" {
		return problem, err
	}
	a := l.actor(org, "")
	a.Unattended = true
	c, err := s.caller(ctx, a, org)
	if err == nil {
		_, err = s.stored(ctx, c, l.Dashboard)
	}
	if err == nil {
		err = s.checkReach(ctx, org, l)
	}
	if errors.Is(err, access.ErrReachLost) {
		return "it shows devices that its owner no longer has; give them back, or " + linkRemedy, nil
	}
	if isLinkRefusal(err) {
		return "its owner may not see the dashboard now; give them the rights again or lift their lock, or " + linkRemedy, nil
	}
	return "", err
}

// checkReach refuses a link that would show only a part of its devices. One that names a group or a device shows that or nothing.
func (s *Service) checkReach(ctx context.Context, org auth.OrgID, l Link) error {
	if l.Group != "" || l.Device != "" {
		return nil
	}
	return s.Access.CheckReach(ctx, l.actor(org, ""), org, rbac.Of(rbac.EventReceive))
}

// ConvertReach gives the links from before stored format 20 the present rights of their makers as their reach.
func ConvertReach(ctx context.Context, db store.DB) error {
	type row struct {
		org   auth.OrgID
		id    string
		maker auth.Principal
	}
	fields := func(x *row) []any { return []any{&x.org, &x.id, &x.maker.Kind, &x.maker.ID} }
	all, err := store.Collect(ctx, db, fields, `SELECT org, id, maker_kind, maker FROM dashboard_link WHERE reach = ''`)
	if err != nil || len(all) == 0 {
		return err
	}
	return db.Update(ctx, func(tx *store.Tx) error {
		for _, x := range all {
			reach, err := records.ReachOfOwner(ctx, tx, x.org, iam.StoredActor{Principal: x.maker})
			if err != nil {
				return err
			}
			text, err := json.Marshal(reach)
			if err != nil {
				return err
			}
			if err := store.Exec(ctx, tx, `UPDATE dashboard_link SET reach = $3 WHERE org = $1 AND id = $2`, x.org, x.id, string(text)); err != nil {
				return err
			}
		}
		return nil
	})
}

func isLinkRefusal(err error) bool { return err != nil && errors.Is(withoutReason(err), errNoLink) }

// storedProblem is the part of linkProblem that can be decided from the store.
func (s *Service) storedProblem(ctx context.Context, tx *store.Tx, org auth.OrgID, l Link) (string, error) {
	if problem, err := l.finalProblem(ctx, tx, org); err != nil || problem != "" {
		return problem, err
	}
	owner, err := records.ReadStanding(ctx, tx, org, l.Maker, s.Now())
	return owner.Lapse.Explain(linkRemedy), err
}

// finalProblem returns why a link will never open again, or "".
func (l Link) finalProblem(ctx context.Context, tx *store.Tx, org auth.OrgID) (string, error) {
	returned, err := records.JoinedAfter(ctx, tx, org, l.Maker, l.Created)
	if err != nil {
		return "", err
	}
	if returned {
		return records.OwnerRemoved.Explain(linkRemedy), nil
	}
	err = l.checkSubjects(ctx, tx, org)
	if isLinkRefusal(err) {
		return "its group or device was deleted; " + linkRemedy, nil
	}
	return "", err
}

// Belongings returns how the links of a departing member are listed, handed over and ended.
func (s *Service) Belongings() *access.Handler {
	return &access.Handler{
		Read: rbac.Of(rbac.ApplicationWrite, rbac.EventReceive), Write: rbac.Of(rbac.ApplicationWrite), Lasting: true,
		List: s.listOwnedLinks, End: endLink, HandOver: s.handOverLink, Renew: s.renewLink,
	}
}

func (s *Service) listOwnedLinks(ctx context.Context, tx *store.Tx, org auth.OrgID, owners access.Owners) ([]access.Belonging, error) {
	links, err := s.readLinks(ctx, tx, org, `id <> $3`, "")
	if err != nil {
		return nil, err
	}
	var owned []access.Belonging
	for _, l := range links {
		if !owners.Has(l.Maker) {
			continue
		}
		b := access.Belonging{Kind: "link", ID: l.ID, Name: l.Name, Owner: l.Maker, Secret: true, Uses: linkScope, Needs: rbac.Of(rbac.EventReceive),
			Groups: l.Within(), Note: "they know its address, which opens a dashboard without an account"}
		if l.Embed != "" {
			b.Note += "; it is embedded in " + l.Embed
		}
		b.Ends, err = l.finalProblem(ctx, tx, org)
		if err != nil {
			return nil, err
		}
		b.Idle = b.Ends != ""
		owned = append(owned, b)
	}
	return owned, nil
}

func endLink(ctx context.Context, tx *store.Tx, b access.Belonging, e *iam.Effect) error {
	e.Action, e.Target = "dashboard_link.revoke", b.ID
	return store.Exec(ctx, tx, `DELETE FROM dashboard_link WHERE org = $1 AND id = $2`, e.Org, b.ID)
}

// handOverLink gives a link to a new owner. It also resets the link's date, or the link would seem to come from that owner's earlier membership.
func (s *Service) handOverLink(ctx context.Context, tx *store.Tx, b access.Belonging, to iam.StoredActor, e *iam.Effect) error {
	e.Action, e.Target, e.Detail = "dashboard_link.update", b.ID, map[string]any{"maker": to.Principal.String()}
	const q = `UPDATE dashboard_link SET maker_kind = $3, maker = $4, verified = $5, provider = $6, created_at = $7 WHERE org = $1 AND id = $2`
	return store.Exec(ctx, tx, q, e.Org, b.ID, int64(to.Principal.Kind), to.Principal.ID, to.Verified, to.Provider, s.Now().UnixMicro())
}

func (s *Service) renewLink(ctx context.Context, tx *store.Tx, b access.Belonging, e *iam.Effect) (secret.String, error) {
	e.Action, e.Target, e.Detail = "dashboard_link.update", b.ID, map[string]any{"new_address": true}
	token := secret.New(rand.Text())
	err := store.Exec(ctx, tx, `UPDATE dashboard_link SET hash = $3 WHERE org = $1 AND id = $2`, e.Org, b.ID, hashOf(token))
	return secret.New(s.LinkURL(e.Org, token)), err
}
