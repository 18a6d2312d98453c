package resource

import "context"

// A Section makes a resource part of configuration files. Its fields, their schema, and the requests that
// create, change and delete it all come from the API's routes at Path. So a resource with
// the usual routes needs only the first group of fields.
type Section struct {
	Name       string // its key in the file
	Path       string // below the organisation: the list or, without Key, the one setting
	Key        string // the field that names an item
	Noun       string // what one item is called; other items refer to it in fields of this name
	Phase      Phase
	Permission string // to change it

	// Parent is the section in whose items this one is a field. Path then follows that item's path.
	Parent string
	// Value makes one field the whole content of the section.
	Value string
	// Optional makes a child stay as it is if a file leaves it out.
	Optional bool
	// Renamable says that an item has an id besides its name, and that an update can change the name.
	Renamable bool
	// ByName says that an item's route takes its name as well as its id, which saves reading the list.
	ByName bool
	// WarnsAbout is a later section on which the field warning of an item depends. Apply reads that field after the section's changes.
	WarnsAbout string

	// Lists of fields, separated by white space.
	Omit      string // these are not configuration
	Kept      string // these stay as they are if a file names none of them
	Unordered string // lists whose order means nothing
	JSON      string // texts in JSON, which a file may write as YAML
	Secrets   string // never printed, and never written in a file
	Addresses string // URLs and other texts that may contain a secret

	// Fields describes the fields of a request whose schema names none.
	Fields map[string]string
	// Defaults has the values of omitted fields, where they are neither zero nor in the API's schema.
	Defaults Object
	// Initial is the setting of a new organisation, if that has more than defaults. A dump leaves it out.
	Initial Object

	// When chooses the items that are configuration; nil: all.
	When func(answer Object) bool
	// Identify derives a name for items that have none, and that cannot be changed. Key is then any required field.
	Identify func(fields Object) string
	// Ended reports that an item of a file has expired, and must not be created again.
	Ended func(fields Object) bool
	// Needs returns the names of the items that an item refers to in fields that are not named after their Noun.
	Needs func(fields Object) []string
	// Follow rewrites an item in place, as the server does when the Renamable items that it refers to are renamed.
	Follow func(fields Object, renames Renames)
	// Busy reports that nothing can refer to an item yet. Apply then waits.
	Busy func(answer Object) bool
	// Check refuses values that the API allows, but that a file cannot manage.
	Check func(fields Object) error
	// Read turns an answer into the fields of a request, if their shapes differ.
	Read func(ctx context.Context, api API, answer Object) (Object, error)
	// Normalise rewrites fields in place, so that equivalent values are written in the same, shortest way.
	Normalise func(fields Object)
	// Request adjusts the body of a request in place.
	Request func(body Object, c Change)
	// Impact says in sentences what a change would do to devices, access and data. It changes nothing.
	Impact func(ctx context.Context, api API, c Change) ([]string, error)
}

// Renames has the new names of the items that an apply renames, by section and old name.
type Renames map[string]map[string]string

// Of returns the name that an item of one of some sections has afterwards.
func (r Renames) Of(name string, sections ...string) string {
	for _, section := range sections {
		if renamed, ok := r[section][name]; ok {
			return renamed
		}
	}
	return name
}

// Follow gives the new names to a field that is a list of names.
func (r Renames) Follow(fields Object, field string, sections ...string) {
	names := fields.Texts(field)
	for i, name := range names {
		names[i] = r.Of(name, sections...)
	}
	fields.Set(field, names)
}

// A Change is one item before and after, without the fields that have their default.
// Before is nil if the item is new, and After if it is deleted.
type Change struct {
	Name          string // of the item, or of its parent
	ID            string // in its route, if it exists
	Before, After Object
}

// API is one organisation's part of the REST API, with the rights of whoever uses a configuration file.
type API interface {
	// Call makes a request. The path is below the organisation.
	Call(ctx context.Context, method, path string, in, out any) error
	// List calls fn with each item of a list, on all pages.
	List(ctx context.Context, path string, fn func(Object) error) error
}

type applyingKey struct{}

// Applying marks the requests that apply a configuration file.
func Applying(ctx context.Context) context.Context {
	return context.WithValue(ctx, applyingKey{}, true)
}

// IsApplying reports whether a request must change no other setting than its own, since no comparison has shown that.
func IsApplying(ctx context.Context) bool { return ctx.Value(applyingKey{}) != nil }

type laterKey struct{}

// WithLaterChanges gives a request of a configuration file the answers to ChangesLater.
func WithLaterChanges(ctx context.Context, changes func(section, name string) bool) context.Context {
	return context.WithValue(ctx, laterKey{}, changes)
}

// ChangesLater reports whether the same apply goes on to replace or delete an item. Ask only to excuse a conflict with it.
func ChangesLater(ctx context.Context, section, name string) bool {
	changes, ok := ctx.Value(laterKey{}).(func(section, name string) bool)
	return ok && changes(section, name)
}
