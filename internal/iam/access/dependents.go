package access

import (
	"context"
	"fmt"
	"slices"

	"github.com/keepmq/keepmq/internal/base/safetext"
	"github.com/keepmq/keepmq/internal/base/warning"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/storage/resource"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// namesLength bounds the names in one warning, in bytes, so that its end is not cut off.
const namesLength = 300

// SetReferences gives the Guard the references of all resources.
func (r *Guard) SetReferences(all resource.References) { r.references.Store(&all) }

// References returns what SetReferences has set.
func (r *Guard) References() resource.References {
	all := r.references.Load()
	if all == nil {
		return nil
	}
	return *all
}

// WarnOfDependents warns the actor, after tx commits, of the alarm rules, contacts, reports and automations that
// depend on the removed items. Call it before the rows are deleted, since some references are deleted with them.
// Dependents that the actor may not see are only counted.
func (r *Guard) WarnOfDependents(ctx context.Context, tx *store.Tx, a iam.Actor, removal resource.Removal) error {
	if !warning.IsCollected(ctx) || len(removal.Names) == 0 {
		return nil
	}
	all, err := r.References().Dependents(ctx, tx, removal)
	if err != nil {
		return err
	}
	all = slices.DeleteFunc(all, func(d resource.Dependent) bool { return resource.ChangesLater(ctx, d.Section, d.Name) })
	if len(all) == 0 {
		return nil
	}
	warn := func() {
		allowed, err := r.AllowedForAll(ctx, a, removal.Org)
		if err != nil {
			allowed = 0 // the change is already made, so still give the warning
		}
		for _, kind := range kindsOf(a, allowed, all) {
			warning.From(ctx).Add(kind.warning(removal.Label))
		}
	}
	if tx.IsDryRun() {
		tx.OnUndo(warn)
	} else {
		tx.OnCommit(warn)
	}
	return nil
}

// mayName reports whether the actor may see the name of d. allowed has the actor's permissions for the whole organisation.
func mayName(a iam.Actor, allowed rbac.Set, d resource.Dependent) bool {
	isDelegated := a.Scoped || a.Ceiling != nil
	if d.Owner == a.Principal.Kind.String()+":"+a.Principal.ID && !isDelegated {
		return true
	}
	needed := rbac.Stored(d.Read)
	return needed != 0 && allowed.Covers(needed)
}

// A dependentKind groups the dependents that have the same noun.
type dependentKind struct {
	noun  string
	names []string // quoted; only those that the caller may learn
	count int
}

// kindsOf groups dependents that are sorted by their nouns.
func kindsOf(a iam.Actor, allowed rbac.Set, all []resource.Dependent) (kinds []dependentKind) {
	for _, d := range all {
		if len(kinds) == 0 || kinds[len(kinds)-1].noun != d.Noun {
			kinds = append(kinds, dependentKind{noun: d.Noun})
		}
		kind := &kinds[len(kinds)-1]
		kind.count++
		if mayName(a, allowed, d) {
			kind.names = append(kind.names, safetext.Quote(d.Name))
		}
	}
	return kinds
}

// NameDependents returns texts such as `alarm rule "Thaw"`, up to the limit most for each noun. It counts the
// rest, and those that the actor may not see.
func NameDependents(a iam.Actor, allowed rbac.Set, all []resource.Dependent, most int) []string {
	var texts resource.Sentences
	for _, kind := range kindsOf(a, allowed, all) {
		named := kind.names[:min(most, len(kind.names))]
		for _, name := range named {
			texts = append(texts, kind.noun+" "+name)
		}
		texts.Add(int64(kind.count-len(named)), kind.noun, "%s")
	}
	return texts
}

// warning says that they depend on something that is removed.
func (k dependentKind) warning(label string) string {
	noun, verb, pronoun := k.noun, "depends", "it"
	if k.count > 1 {
		noun, verb, pronoun = noun+"s", "depend", "them"
	}
	if len(k.names) == 0 {
		return fmt.Sprintf("%d %s that you may not see %s on the removed %s; tell an administrator", k.count, noun, verb, label)
	}
	listed, shown := k.names[0], 1
	for shown < len(k.names) && len(listed)+len(k.names[shown]) <= namesLength {
		listed += ", " + k.names[shown]
		shown++
	}
	if shown < k.count {
		listed += fmt.Sprintf(" and %d more", k.count-shown)
	}
	return fmt.Sprintf("the %s %s %s on the removed %s; change or delete %s", noun, listed, verb, label, pronoun)
}
