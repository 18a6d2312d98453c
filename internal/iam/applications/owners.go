package applications

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/refusals"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// describeOwners adds the state of its owner to each API key, and the owner's name if the actor may see it.
func (r *Service) describeOwners(ctx context.Context, a iam.Actor, org auth.OrgID, all []records.Application) error {
	for i := range all {
		lapse, account, err := r.access.KeyLapse(ctx, all[i].Principal())
		if errors.Is(err, refusals.ErrNobody) { // it was deleted just now
			continue
		}
		if err != nil {
			return iam.Outage.Wrap(err)
		}
		all[i].Lapse, all[i].Until = lapse, account.Until
		all[i].Narrowed = account.IsNarrowed()
	}
	h, err := r.access.Holder(ctx, a, org)
	if err != nil {
		return err
	}
	return r.core.View(ctx, func(tx *store.Tx) error {
		names := map[auth.Principal]string{}
		for i, key := range all {
			name, known := names[key.Maker]
			if !known {
				name, err = ownerName(ctx, tx, a, h, key)
				if err != nil && errs.CodeOf(err) != errs.NotFound {
					return err
				}
			}
			all[i].OwnerName, names[key.Maker] = name, name
		}
		return nil
	})
}

// ownerName returns the name of the member or the API key that owns key, if the actor may see it.
func ownerName(ctx context.Context, tx *store.Tx, a iam.Actor, h rbac.Holder, key records.Application) (string, error) {
	owner := key.Maker
	switch {
	case owner.Kind == auth.Application:
		if err := records.SideOf(a, key.Org, h, rbac.ApplicationRead).CheckApplication(ctx, tx, owner.ID); err != nil {
			return "", err
		}
		maker, err := records.ReadApplication(ctx, tx, key.Org, owner.ID)
		return maker.Name, err
	case owner.Kind == auth.Person && (rbac.Allow(h).Has(rbac.MemberRead) || a.Self() && a.Principal.ID == owner.ID):
		if err := records.SideOf(a, key.Org, h, rbac.MemberRead).CheckMember(ctx, tx, owner.ID); err != nil {
			return "", err
		}
		m, err := records.ReadMember(ctx, tx, key.Org, owner.ID)
		return m.Name, err
	}
	return "", nil
}

// takesOver reports whether a change of rights makes its author the owner of an API key. It does if it changes nothing else, which is how
// one asks for that, or if it adds permissions or devices that the owner lacks. A service account's key is never taken over.
func (r *Service) takesOver(ctx context.Context, tx *store.Tx, old, to records.Application) (bool, error) {
	if old.Maker.Kind == auth.Service || old.Maker.Kind == auth.System {
		return old.Maker.Kind == auth.System, nil
	}
	had, err := old.Own(ctx, tx)
	if err != nil {
		return false, err
	}
	asked, err := to.Own(ctx, tx)
	if err != nil {
		return false, err
	}
	owner, err := records.ReadStanding(ctx, tx, old.Org, old.Maker, r.core.Now())
	if err != nil {
		return false, err
	}
	isSame := to.Role == old.Role && had.Covers(asked) && asked.Covers(had)
	addsPermissions := !(owner.Rights.Set() | had.Set).Covers(asked.Set)
	devices := rbac.Rights{Set: asked.Set & owner.Rights.Set(), Limited: asked.Limited, Groups: asked.Groups}
	had.Set = devices.Set
	addsDevices := !append(owner.Rights, had).Covers(devices)
	return isSame || addsPermissions || addsDevices, nil
}

// keepLimits adjusts the new rights of an API key that changes its owner. The former owner knows the token, and that owner's rights
// may have been the key's only limit. So the key keeps the groups that it could reach, unless other groups are named. It keeps the
// permissions that it could use, unless other permissions or another role are named. The caller is told if the key gains any rights.
func (r *Service) keepLimits(ctx context.Context, tx *store.Tx, old records.Application, to *records.Application) error {
	if old.Maker.Kind == auth.System || old.Maker.Kind == to.Maker.Kind && old.Maker.ID == to.Maker.ID {
		return nil
	}
	before, err := records.ReadStanding(ctx, tx, old.Org, old.Principal(), r.core.Now())
	if err != nil {
		return err
	}
	asked, err := to.Own(ctx, tx)
	if err != nil {
		return err
	}
	had := records.Widest(before.Rights)
	if had.Set == 0 { // the owner leaves no limit to keep, so only the key's own limits apply
		had, err = old.Own(ctx, tx)
		if err != nil {
			return err
		}
	}
	var kept []string
	namesGroups := !to.KeepsLimit && (to.Limited || len(to.Groups) > 0)
	if had.Limited && !namesGroups && !(to.Limited && slices.Equal(to.Groups, had.Groups)) {
		to.Limited, to.Groups = true, had.Groups
		kept = append(kept, "to the groups ["+strings.Join(had.Groups, " ")+"]")
	}
	keepsPermissions := (to.KeepsPermissions || len(to.Permissions) == 0) && (to.Role == old.Role || len(old.Permissions) > 0)
	if common := asked.Set & had.Set; keepsPermissions && common != asked.Set && common != 0 {
		to.Permissions = common.Names()
		kept = append(kept, "to the permissions that it had")
	}
	iam.Warn(ctx, tx, "you own the API key now, and its former owner may know its token; replace that with keepmq app rotate %s", old.Key)
	if len(kept) > 0 {
		iam.Warn(ctx, tx, "it stays limited %s; to lift that, replace its token, and then set its rights again", strings.Join(kept, ", and "))
	}
	after, err := to.Own(ctx, tx)
	if err != nil {
		return err
	}
	if !before.Rights.Covers(after) {
		iam.Warn(ctx, tx, "its present token can now do more than before")
	}
	if before.Lapse == "" || old.Disabled {
		return nil
	}
	iam.Warn(ctx, tx, "it had stopped because %s, and is disabled so that its present token does not work again; replace that, then enable it", before.Lapse.Cause())
	to.Disabled = true
	return store.Exec(ctx, tx, `UPDATE application SET disabled = TRUE WHERE org = $1 AND key = $2`, old.Org, old.Key)
}

// SetOwnerAndRights stores the rights and the owner that an API key has in to, if h may give them.
func SetOwnerAndRights(ctx context.Context, r *Service, tx *store.Tx, h rbac.Holder, to records.Application) error {
	return r.updateRights(ctx, tx, h, to)
}
