package automation

import (
	"context"
	"encoding/json"
	"slices"

	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/resource"
	"github.com/keepmq/keepmq/internal/storage/sealed"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// ownRights explains why the references of an automation grant no access.
const ownRights = "a run has its owner's rights"

// references are the columns and fields of an automation that name other things.
var references = []resource.Reference{
	{Column: "automation.group_id", To: resource.ToGroup, Harmless: "a run checks that it is still the same group",
		Uses: usesOf(func(x *record) []string { return []string{x.Group} })},
	{Column: "automation.alarm_rule", To: resource.ToRule, Harmless: ownRights,
		Uses: usesOf(func(x *record) []string { return []string{x.Rule()} })},
	{Column: "automation_device.device", To: resource.ToDevice, Harmless: "it is deleted with the device",
		Uses: usesOf(func(x *record) []string { return x.Devices })},
	{Column: "automation.owner", To: resource.ToMember, Harmless: "the id of a person is never used again", Uses: usesOf(ownerOfKind(auth.Person))},
	{Column: "automation.owner", To: resource.ToKey, Harmless: "the id of a key is never used again", Uses: usesOf(ownerOfKind(auth.Application))},
	{Column: "automation.definition", Field: "type", To: resource.ToType, Harmless: ownRights,
		Uses: usesOf(func(x *record) []string { return []string{x.Type} })},
	{Column: "automation.definition", Field: "command", To: resource.ToCommand, Harmless: ownRights,
		Uses: usesOf(func(x *record) []string { return []string{x.Command} })},
	{Column: "automation.definition", Field: "report", To: resource.ToDashboard, Harmless: "it keeps the dashboard's id",
		Uses: usesOf(func(x *record) []string { return []string{x.Dashboard} })},
	{Column: "automation.definition", Field: "to", To: resource.ToContact, Harmless: "a report shows no more than its contact may see",
		Uses: usesOf(func(x *record) []string { return x.To }), Rename: renameRecipient},
}

func ownerOfKind(kind auth.Kind) func(*record) []string {
	return func(x *record) []string {
		if x.owner.Principal.Kind != kind {
			return nil
		}
		return []string{x.owner.Principal.ID}
	}
}

func usesOf(targets func(*record) []string) resource.UsesFunc {
	return func(ctx context.Context, tx *store.Tx, org auth.OrgID) (all []resource.Use, err error) {
		found, err := readRecords(ctx, tx, `org = $1`, org)
		if err != nil {
			return nil, err
		}
		for _, x := range found {
			dependent := resource.Dependent{Noun: "automation", Name: x.Name, Section: "automations", Read: seeAllPermissions.String(), Owner: x.ownerName()}
			if x.Report != "" {
				dependent.Noun = "report"
			}
			for _, target := range targets(&x) {
				for _, typ := range x.targetTypes() {
					all = append(all, resource.Use{Dependent: dependent, Target: target, Type: typ})
				}
			}
		}
		return all, nil
	}
}

// targetTypes returns the device types that x acts on, or only "" if they may be any.
func (x *record) targetTypes() []string {
	if len(x.Devices) == 0 {
		return []string{x.Type}
	}
	var types []string
	for _, name := range x.Devices {
		types = append(types, records.SplitName(name).Type)
	}
	return slices.Compact(types)
}

// renameRecipient keeps the order of the recipients, because a run in progress counts how many it has served.
// The recipient stays the same, so this is no change by a person, and the owner stays too.
func renameRecipient(ctx context.Context, tx *store.Tx, org auth.OrgID, from, to string) error {
	found, err := readRecords(ctx, tx, `org = $1`, org)
	if err != nil {
		return err
	}
	for _, x := range found {
		i := slices.Index(x.To, from)
		if i < 0 {
			continue
		}
		x.To[i] = to
		definition, err := json.Marshal(x.body)
		if err != nil {
			return err
		}
		const q = `UPDATE automation SET definition = $3 WHERE org = $1 AND id = $2`
		if err := sealed.Exec(ctx, tx, q, org, x.id, sealed.AutomationDefinition.Arg(string(definition), org, x.id)); err != nil {
			return err
		}
	}
	return nil
}
