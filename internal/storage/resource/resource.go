// Package resource is the vocabulary in which a package declares the life cycle of what it keeps:
// export and import, configuration files, erasure, restores, containment and audit actions.
//
// Each package has its declarations in resources.go. Package operations/catalog collects them, and
// its tests compare them with the schema and the routes. "Nothing" is a valid answer to each
// question, but where those tests cannot prove that answer, it must be stated explicitly.
package resource

import (
	"strings"

	"github.com/keepmq/keepmq/internal/storage/decision"
)

// A Resource is one kind of thing that the server keeps or offers. Its lists of names are
// separated by white space.
type Resource struct {
	Name string

	// Subject is the heading of its routes in the API's reference. Routes below another resource's
	// items, such as a device's location, stand under that resource's.
	Subject string
	// Routes are the prefixes of its paths in all APIs, as RoutePath writes them. The longest prefix wins.
	Routes string
	// Views are its GET routes in an organisation that are not a Part. They show data that other files of an export
	// have, that is calculated, or that expires within days. One item of a Part needs no entry.
	Views string

	// Tables says what a foreign key deletes with a device, a person or an organisation.
	Tables Tables
	// DeviceRows are the rows that name a device and are not deleted with it.
	DeviceRows []DeviceRows
	// PersonRows are the rows that refer to a person.
	PersonRows []PersonRows
	// References are its columns and fields that name something else.
	References []Reference

	// Decisions say which changes of its tables a restore must repeat, such as revocations.
	Decisions []decision.Rule

	// Actions are its audit actions that are not an Opening. They may still do harm, and may widen what an
	// existing credential may do. Reach lists them as changes, and containment does not revert them.
	Actions string
	// Opens has its other audit actions, which containment follows.
	Opens []Opening

	// Export is its files in the export of an organisation.
	Export []Part
	// Import lists the steps that import those files, and ToDo the tasks that an import leaves to a person.
	Import []Step
	ToDo   []Reminder
	// LeftOut tells the owner which data of the resource an export lacks.
	LeftOut string
	// NoExport says why a resource has neither Export nor LeftOut.
	NoExport string

	// Config is its sections in a configuration file.
	Config []Section
}

// OfServer is the NoExport of a resource that belongs to no organisation.
const OfServer = "it belongs to the server"

// A Reference is a column, or a field of the JSON in one, that names something which can be deleted.
//
// The access that it grants must end with that thing. For each one, test/e2e/access deletes the thing, creates another of its
// name, and tries the access. If it has Uses, whoever deletes the thing is told what depends on it, and test/e2e/access tries that too.
type Reference struct {
	Column string // as TABLE.COLUMN
	Field  string // within the column, if that is JSON
	To     string // the Name of a Resource
	// Harmless says why the reference grants no access to a later thing of the same name, or names none. The test then skips its access.
	Harmless string

	// Uses is set for the references of a Dependent.
	Uses UsesFunc
	// Rename is set if the reference can follow a new name.
	Rename RenameFunc
}

// An Opening is a set of audit actions that give their actor access, or a way to get data out, that
// outlasts the credential which the actor used.
type Opening struct {
	Kind        string // of their target, as an incident names it
	Actions     string
	Containment Containment
}

// A Containment says how an incident deals with an Opening. The zero value is invalid.
type Containment int

const (
	// Stop uses the containment.Way that the service has for the kind.
	Stop Containment = iota + 1
	// OwnSteps is for the kinds that have their own steps in an incident's plan, as credentials do.
	OwnSteps
	// Review asks a person to check it.
	Review
)

// RoutePath returns the short form of a route's path, with * for each parameter. Paths of our own
// API lack /api/v1. "org/" stands for /orgs/{org}/ there, and "watson/" for /api/v0002/.
func RoutePath(path string) string {
	path, _, _ = strings.Cut(path, "?")
	path = placeholder.ReplaceAllString(strings.TrimPrefix(path, "/api/v1"), "*")
	if rest, ok := strings.CutPrefix(path, "/orgs/*/"); ok {
		return "org/" + rest
	}
	if rest, ok := strings.CutPrefix(path, "/api/v0002/"); ok {
		return "watson/" + strings.TrimPrefix(rest, "draft/")
	}
	return path
}

// ActionKinds has each declared audit action with the kind that it opens, such as "webhook", or with "".
func ActionKinds(all []Resource) map[string]string {
	kinds := map[string]string{}
	for _, r := range all {
		for action := range strings.FieldsSeq(r.Actions) {
			kinds[action] = ""
		}
		for _, opening := range r.Opens {
			for action := range strings.FieldsSeq(opening.Actions) {
				kinds[action] = opening.Kind
			}
		}
	}
	return kinds
}
