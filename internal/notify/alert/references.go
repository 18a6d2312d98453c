package alert

import (
	"context"
	"encoding/json"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/base/safetext"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/resource"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// contactReferences are the columns and options of a contact that name other things.
var contactReferences = []resource.Reference{
	{Column: "contact.options", Field: "groups", To: resource.ToGroup, Harmless: "a contact checks that it is still the same group",
		Uses: contactUses(func(o Options, _ string) []string { return o.Groups })},
	{Column: "contact.options", Field: "where", To: resource.ToDevice, Harmless: "it only narrows what the contact gets",
		Uses: contactUses(func(o Options, _ string) []string { return resource.DevicesInCondition(o.Where) })},
	{Column: "contact.options", Field: "rules", To: resource.ToRule, Harmless: "it only narrows what the contact gets",
		Uses: contactUses(func(o Options, _ string) []string { return o.Rules })},
	{Column: "contact.person", To: resource.ToMember, Harmless: "the id of a person is never used again",
		Uses: contactUses(func(_ Options, person string) []string { return []string{person} })},
}

// contactUses reads no sealed column. It leaves out subscriptions, which belong to their members.
func contactUses(targets func(o Options, person string) []string) resource.UsesFunc {
	type row struct {
		Contact
		options string
	}
	return func(ctx context.Context, tx *store.Tx, org auth.OrgID) (all []resource.Use, err error) {
		const q = `SELECT name, origin, options, COALESCE(person, '') FROM contact WHERE org = $1 AND origin <> $2`
		rows, err := store.Collect(ctx, tx, func(r *row) []any { return []any{&r.Name, &r.List, &r.options, &r.Person} }, q, org, subscriptionList)
		if err != nil {
			return nil, err
		}
		for _, r := range rows {
			var options Options
			if json.Unmarshal([]byte(r.options), &options) != nil {
				continue // a damaged contact gets nothing in any case
			}
			section := r.Section()
			dependent := resource.Dependent{Noun: strings.TrimSuffix(section, "s"), Name: r.Name, Section: section, Read: "alert:read", Sends: true}
			for _, target := range targets(options, r.Person) {
				all = append(all, resource.Use{Dependent: dependent, Target: target})
			}
		}
		return all, nil
	}
}

// warnOfDeletion says what depends on a contact that tx deletes.
func (s *Service) warnOfDeletion(ctx context.Context, tx *store.Tx, a iam.Actor, c Contact) error {
	removal := resource.Removal{Org: c.Org, Kind: resource.ToContact, Names: []string{c.Name}, Label: "contact " + safetext.Quote(c.Name)}
	return s.Access.WarnOfDependents(ctx, tx, a, removal)
}

// warnOfUnlisted warns of the items that depend on addresses which are being removed from the list.
func (s *Service) warnOfUnlisted(ctx context.Context, tx *store.Tx, a iam.Actor, org auth.OrgID, staying []string) error {
	listed, err := readContacts(ctx, tx, org, `origin = $2`, AddressList)
	if err != nil {
		return err
	}
	for _, c := range listed {
		if slices.Contains(staying, c.Address) {
			continue
		}
		if err := s.warnOfDeletion(ctx, tx, a, c); err != nil {
			return err
		}
	}
	return nil
}

// followRename gives a contact's new name to the rules and reports that name it, so that none misses it for a moment.
func (s *Service) followRename(ctx context.Context, tx *store.Tx, a iam.Actor, old Contact, name string) error {
	if name == old.Name {
		return nil
	}
	tx.OnCommit(func() { s.Alarms.ContactsChanged(old.Org, true) })
	if err := s.Access.References().Rename(ctx, tx, old.Org, resource.ToContact, old.Name, name); err != nil {
		return err
	}
	removal := resource.Removal{Org: old.Org, Kind: resource.ToContact, Names: []string{old.Name}, Label: "name " + safetext.Quote(old.Name)}
	return s.Access.WarnOfDependents(ctx, tx, a, removal)
}
