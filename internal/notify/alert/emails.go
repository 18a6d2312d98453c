package alert

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/mail"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/sealed"
	"github.com/keepmq/keepmq/internal/storage/store"
)

const maxEmails = 20

// An EmailList is the addresses that get all alerts of an organisation.
type EmailList struct {
	Addresses []string
	// Withheld is the permissions whose details are left out of these e-mails, because
	// somebody without them added an address.
	Withheld rbac.Set
}

// Emails returns to which addresses the alerts of an organisation go.
// A pager's address is its key, so somebody who may neither change the list nor read it in the
// audit log sees only the domains.
func (s *Service) Emails(ctx context.Context, a iam.Actor, org auth.OrgID) (list EmailList, err error) {
	if err := s.Access.May(ctx, a, org, rbac.AlertRead, rbac.WholeOrg); err != nil {
		return EmailList{}, err
	}
	list, err = store.Read(store.ForOrg(ctx, string(org)), s.DB, func(tx *store.Tx) (EmailList, error) {
		return readEmails(ctx, tx, org)
	})
	if err != nil {
		return EmailList{}, outage.Wrap(err)
	}
	allowed, err := s.Access.AllowedForAll(ctx, a, org)
	if err != nil {
		return EmailList{}, err
	}
	if !allowed.Has(rbac.AlertWrite) && !allowed.Has(rbac.AuditRead) {
		for i, address := range list.Addresses {
			list.Addresses[i] = "…@" + address[strings.LastIndex(address, "@")+1:]
		}
	}
	return list, nil
}

func readEmails(ctx context.Context, tx *store.Tx, org auth.OrgID) (EmailList, error) {
	var addresses, withheld string
	err := sealed.QueryRow(ctx, tx, `SELECT emails, withheld FROM alert_setting WHERE org = $1`, org).Scan(sealed.AlertEmails.Into(&addresses, org), &withheld)
	if errors.Is(err, sql.ErrNoRows) {
		return EmailList{}, nil
	}
	if err != nil {
		return EmailList{}, fmt.Errorf("read addresses: %w", err)
	}
	list := EmailList{Withheld: rbac.Stored(withheld)}
	err = json.Unmarshal([]byte(addresses), &list.Addresses)
	return list, err
}

// SetEmails replaces to which addresses the alerts of an organisation go.
func (s *Service) SetEmails(ctx context.Context, a iam.Actor, org auth.OrgID, all []string) (EmailList, error) {
	if err := s.Access.May(ctx, a, org, rbac.AlertWrite, rbac.WholeOrg); err != nil {
		return EmailList{}, err
	}
	if len(all) > maxEmails {
		return EmailList{}, errs.E(errs.Invalid, "emails may have %d addresses, has %d", maxEmails, len(all))
	}
	for i, e := range all {
		if err := mail.CheckAddress(e); err != nil {
			return EmailList{}, errs.E(errs.Invalid, "emails[%d]: %s", i, errs.Message(err))
		}
	}
	text, err := json.Marshal(all)
	if err != nil {
		return EmailList{}, err
	}
	lacking, err := s.withheld(ctx, a, org)
	if err != nil {
		return EmailList{}, err
	}
	var list EmailList
	detail := map[string]any{"emails": strings.Join(all, " ")}
	err = s.change(ctx, a, org, "alert.emails", string(org), detail, func(tx *store.Tx) error {
		old, err := readEmails(ctx, tx, org)
		if err != nil {
			return err
		}
		added := slices.DeleteFunc(slices.Clone(all), func(address string) bool { return slices.Contains(old.Addresses, address) })
		detail["added"] = strings.Join(added, " ")
		list = old.replace(all, lacking)
		detail["withheld"] = list.Withheld.String()
		const q = `INSERT INTO alert_setting (org, emails, withheld) VALUES ($1, $2, $3)
			ON CONFLICT (org) DO UPDATE SET emails = $2, withheld = $3`
		return sealed.Exec(ctx, tx, q, org, sealed.AlertEmails.Arg(string(text), org), list.Withheld.String())
	})
	return list, err
}

// replace returns the list with new addresses, set by somebody who lacks some permissions.
// An address that stays gets no more than before, and a new one no more than they may read.
func (l EmailList) replace(addresses []string, lacking rbac.Set) EmailList {
	next := EmailList{Addresses: addresses}
	for _, address := range addresses {
		if slices.Contains(l.Addresses, address) {
			next.Withheld |= l.Withheld
		} else {
			next.Withheld |= lacking
		}
	}
	return next
}

// GetsEmails reports whether the alerts of an organisation go to an address.
func GetsEmails(ctx context.Context, tx *store.Tx, org auth.OrgID, address string) (bool, error) {
	list, err := readEmails(ctx, tx, org)
	return slices.Contains(list.Addresses, address), err
}
