package dashboard

import (
	"context"
	"slices"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/ratelimit"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// errNoLink is the only error that a visitor sees for a link that does not work.
var errNoLink = errs.E(errs.NotFound, "this link has expired or was revoked; ask whoever sent it for a new one")

// OpenLink returns the view of whoever has a link's token. device is their choice in a dashboard for a type.
func (s *Service) OpenLink(ctx context.Context, org auth.OrgID, token secret.String, address, device string) (*View, error) {
	l, err := s.findLink(ctx, org, token)
	if err != nil {
		return nil, withoutReason(err)
	}
	if s.linkRequests.Take(s.Now(), ratelimit.Bucket[string]{Key: l.ID, Every: linkEvery, Burst: linkBurst}) > 0 {
		return nil, errs.E(errs.Exhausted, "this link is being opened in too many browsers; try again in a moment")
	}
	return s.linkView(ctx, org, l, address, device)
}

// ReopenLink is OpenLink for a page that is open already, and so does not count as a request.
func (s *Service) ReopenLink(ctx context.Context, org auth.OrgID, token secret.String, address, device string) (*View, error) {
	l, err := s.findLink(ctx, org, token)
	if err != nil {
		return nil, withoutReason(err)
	}
	return s.linkView(ctx, org, l, address, device)
}

// actor returns the actor with whose rights the link reads, for a visitor at an address.
func (l Link) actor(org auth.OrgID, address string) iam.Actor {
	a := iam.Actor{Principal: l.Maker, Address: address, Verified: l.verified, Scoped: true, Scope: linkScope, Reach: l.reach}
	if l.provider != "" {
		a.Provider, a.Within = l.provider, org
	}
	return a
}

func (s *Service) linkView(ctx context.Context, org auth.OrgID, l Link, address, device string) (*View, error) {
	c, err := s.caller(ctx, l.actor(org, address), org)
	if err != nil {
		return nil, withoutReason(err)
	}
	if err := s.checkReach(ctx, org, l); err != nil {
		return nil, withoutReason(err)
	}
	c.limitTo(l)
	d, err := s.stored(ctx, c, l.Dashboard)
	if err != nil {
		return nil, withoutReason(err)
	}
	if l.Device != "" {
		if d.Definition.Type == "" { // its sources would now mean every device
			return nil, errNoLink
		}
		device = l.Device
	}
	if d, err = c.present(ctx, d); err != nil {
		return nil, err
	}
	v, err := s.view(ctx, c, d, device)
	if err != nil {
		return nil, err
	}
	v.Fixed, v.OrgName, v.Editable = l.Device != "", l.orgName, false
	v.Link = l
	v.Definition.Panels = slices.DeleteFunc(slices.Clone(v.Definition.Panels), Panel.IsControl)
	return v, nil
}

// findLink returns the link with a token. It fails if the organisation is disabled, or if the link's group or
// device was deleted: a new one with that name is not the one the maker meant. A link also ends with
// the membership in which it was made.
func (s *Service) findLink(ctx context.Context, org auth.OrgID, token secret.String) (l Link, err error) {
	err = s.DB.View(store.ForOrg(ctx, string(org)), func(tx *store.Tx) error {
		found, err := s.readLinks(ctx, tx, org, `hash = $3`, hashOf(token))
		if err != nil {
			return err
		}
		if len(found) == 0 {
			return errNoLink
		}
		l = found[0]
		return l.checkSubjects(ctx, tx, org)
	})
	return l, err
}

func (l *Link) checkSubjects(ctx context.Context, tx *store.Tx, org auth.OrgID) error {
	o, err := records.ReadOrg(ctx, tx, org)
	if err != nil {
		return err
	}
	l.orgName = o.Name
	var group records.Group
	if l.Group != "" {
		if group, err = records.ReadGroup(ctx, tx, org, l.Group); err != nil {
			return err
		}
		if group.State == records.GroupDeleting {
			return records.NoGroup(l.Group)
		}
	}
	var device records.Device
	if l.Device != "" {
		name := deviceName(l.Device)
		if device, err = records.ReadDevice(ctx, tx, org, name.Type, name.ID); err != nil {
			return err
		}
	}
	returned, err := records.JoinedAfter(ctx, tx, org, l.Maker, l.Created)
	if err != nil {
		return err
	}
	if o.Disabled || returned || group.Created.After(l.Created) || device.Created.After(l.Created) {
		return errNoLink
	}
	return nil
}

// withoutReason turns any refusal into errNoLink, and leaves failures as they are.
func withoutReason(err error) error {
	switch errs.CodeOf(err) {
	case errs.NotFound, errs.Denied, errs.Unauthenticated, errs.Invalid:
		return errNoLink
	}
	return err
}
