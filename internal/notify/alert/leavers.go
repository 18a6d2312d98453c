package alert

import (
	"context"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/access"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/notify/chat"
	"github.com/keepmq/keepmq/internal/storage/audit"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// Belongings returns how the removal of a member finds and disables the contacts whose address they chose.
// Those are not deleted, because alarm rules and reports may name them.
func (s *Service) Belongings() *access.Handler {
	return &access.Handler{Read: rbac.Of(rbac.AlertRead), Write: rbac.Of(rbac.AlertWrite), ListSeen: listChosenContacts, Renew: s.disableChosen}
}

// listChosenContacts leaves out the contacts that have a member's own address. Each of those stops with its member.
func listChosenContacts(ctx context.Context, tx *store.Tx, org auth.OrgID, _ string, owners access.Owners) ([]access.Belonging, error) {
	contacts, err := readContacts(ctx, tx, org, `person IS NULL`)
	if err != nil || len(contacts) == 0 {
		return nil, errs.While("list contacts", err)
	}
	choosers, err := access.AddressChoosers(ctx, tx, org, "contact", "webhook")
	if err != nil {
		return nil, err
	}
	listers, err := readListers(ctx, tx, org)
	if err != nil {
		return nil, err
	}
	var chosen []access.Belonging
	for _, c := range contacts {
		chooser, isKnown := choosers[c.ID]
		if !isKnown && c.List == AddressList {
			chooser = listers[strings.ToLower(c.Address)]
		}
		if owners.Has(chooser) {
			chosen = append(chosen, owners.Sender("contact", c.ID, c.Name, chooser))
		}
	}
	return chosen, nil
}

// isReaddressed reports whether c has another recipient than old. A new template or format leaves the recipient as it is, and
// so does a new token, except at PagerDuty, where the token names the recipient.
func (c *Contact) isReaddressed(old Contact) bool {
	if c.Format == string(chat.PagerDuty) && c.token.Reveal() != old.token.Reveal() {
		return true
	}
	return c.sealedURL != old.sealedURL || !strings.EqualFold(c.Address, old.Address)
}

// readListers returns who has last added each address with SetEmails, by the address in lower case.
func readListers(ctx context.Context, tx *store.Tx, org auth.OrgID) (map[string]auth.Principal, error) {
	listers := map[string]auth.Principal{}
	err := audit.EachWithAction(ctx, tx, org, "alert.emails", func(r audit.Record) error {
		added, _ := r.Detail["added"].(string)
		for address := range strings.FieldsSeq(strings.ToLower(added)) {
			listers[address] = records.ParseLogged(r.Actor)
		}
		return nil
	})
	return listers, errs.While("read who has listed addresses", err)
}

func (s *Service) disableChosen(ctx context.Context, tx *store.Tx, b access.Belonging, e *iam.Effect) (secret.String, error) {
	org := e.Org
	e.Action, e.Target, e.Detail = "contact.update", b.ID, map[string]any{"name": b.Name, "disabled": true}
	tx.OnCommit(func() { s.Alarms.ContactsChanged(org, false) })
	err := store.Exec(ctx, tx, `UPDATE contact SET disabled = TRUE WHERE org = $1 AND id = $2`, org, b.ID)
	return secret.String{}, errs.While("disable contact", err)
}
