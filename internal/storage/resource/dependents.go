package resource

import (
	"context"
	"fmt"
	"slices"

	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// The values of Reference.To on which alarm rules, contacts, reports and automations can depend, and how each names its target.
const (
	ToDevice    = "device" // TYPE:ID
	ToType      = "device type"
	ToGroup     = "resource group"
	ToChannel   = "history" // the name of a channel, within a type
	ToCommand   = "command" // the name of a declared command, within a type
	ToRule      = "alarm"   // the name of an alarm rule
	ToContact   = "contact" // its name; webhooks and listed addresses are contacts too
	ToDashboard = "dashboard"
	ToMember    = "member" // the person's id
	ToKey       = "API key"
)

// The sorts of values that a channel can have.
const (
	NumberValues = "numbers"
	TextValues   = "texts"
)

// A Dependent is an alarm rule, a contact, a report, an automation, a link, a route or a bridge.
type Dependent struct {
	Noun, Name string
	Section    string // of configuration files
	// Read lists the permissions, separated by spaces, that let somebody who is not limited to groups see Name.
	Read string
	// Owner may see Name without those permissions. It is KIND:ID, or "".
	Owner string
	// Sends says that it passes on the data of the devices that it names, whichever customer has them. A hand-over then needs a choice.
	Sends bool
}

// A Use is one value of a Reference.
type Use struct {
	Dependent
	Target string
	// Type is the device type within which a channel or a command is used; "": any.
	Type string
	// Dashboard stands in for Dependent: whatever depends on the dashboard with this id depends on Target.
	Dashboard string
}

// A UsesFunc returns all values of a Reference in an organisation.
type UsesFunc func(ctx context.Context, tx *store.Tx, org auth.OrgID) ([]Use, error)

// A RenameFunc gives a Reference the new name of its target.
type RenameFunc func(ctx context.Context, tx *store.Tx, org auth.OrgID, from, to string) error

// A Removal is things of one kind that are about to be deleted, or to lose their names.
type Removal struct {
	Org   auth.OrgID
	Kind  string // a Reference.To
	Names []string
	Type  string // of a channel or a command
	Label string // for people, as in: group "north"
	// WithContacts says that the contacts which depend on it are deleted too. Their own dependents then count in their place.
	WithContacts bool
}

// References are those of all resources.
type References []Reference

// Dependents returns all that depends on what is removed, each once.
func (all References) Dependents(ctx context.Context, tx *store.Tx, r Removal) ([]Dependent, error) {
	uses, err := all.UsesOf(ctx, tx, r.Org, r.Kind)
	if err != nil {
		return nil, err
	}
	var found []Dependent
	shown := Removal{Org: r.Org, Kind: ToDashboard}
	contacts := Removal{Org: r.Org, Kind: ToContact}
	for _, use := range uses {
		switch {
		case !slices.Contains(r.Names, use.Target):
		case r.Type != "" && use.Type != "" && r.Type != use.Type:
		case use.Dashboard != "":
			shown.Names = append(shown.Names, use.Dashboard)
		case r.WithContacts && use.Noun == ToContact:
			contacts.Names = append(contacts.Names, use.Name)
		default:
			found = append(found, use.Dependent)
		}
	}
	for _, next := range []Removal{shown, contacts} {
		if len(next.Names) == 0 {
			continue
		}
		indirect, err := all.Dependents(ctx, tx, next)
		if err != nil {
			return nil, err
		}
		found = append(found, indirect...)
	}
	slices.SortFunc(found, func(a, b Dependent) int {
		return slices.Compare([]string{a.Noun, a.Name, a.Owner}, []string{b.Noun, b.Name, b.Owner})
	})
	return slices.Compact(found), nil
}

// UsesOf returns the values of all references to one kind of thing.
func (all References) UsesOf(ctx context.Context, tx *store.Tx, org auth.OrgID, kind string) ([]Use, error) {
	var uses []Use
	for _, reference := range all {
		if reference.To != kind || reference.Uses == nil {
			continue
		}
		some, err := reference.Uses(ctx, tx, org)
		if err != nil {
			return nil, fmt.Errorf("read the references in %s: %w", reference.Column, err)
		}
		uses = append(uses, some...)
	}
	return slices.DeleteFunc(uses, func(use Use) bool { return use.Target == "" }), nil
}

// Rename gives a new name to all references to one thing that can follow it.
func (all References) Rename(ctx context.Context, tx *store.Tx, org auth.OrgID, kind, from, to string) error {
	for _, reference := range all {
		if reference.To != kind || reference.Rename == nil {
			continue
		}
		if err := reference.Rename(ctx, tx, org, from, to); err != nil {
			return fmt.Errorf("rename the references in %s: %w", reference.Column, err)
		}
	}
	return nil
}
