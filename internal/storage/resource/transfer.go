package resource

import (
	"context"
	"errors"
	"net/http"
	"strings"

	"github.com/keepmq/keepmq/client"
)

// A Part is the data that one route of the API returns. In an export, it is a file with one JSON object per line.
type Part struct {
	Name   string
	Path   string   // below the organisation; without it, package transfer has a reader for the part
	Parent string   // the part whose lines fill the placeholders of Path
	Detail string   // the path of one item, if the list leaves out some of its fields
	Needs  []string // a line without any of these fields says nothing, and is left out
	// Devices is for a part whose Parent is "devices". It is an SQL condition on the device d that holds at least
	// for the devices that have a line. An export asks the API only about devices that meet it.
	Devices string

	Optional bool // the API answers 404 until it is set, as it may for any nested part
	NoStep   bool // it has no Step and no Reminder: it is for the record, or is read by another part's step
}

// WithRowIn returns the Part.Devices that have a row in any of some tables with the columns org, type and device.
func WithRowIn(tables ...string) string {
	var conditions []string
	for _, table := range tables {
		conditions = append(conditions, `EXISTS (SELECT 1 FROM `+table+` x WHERE x.org = d.org AND x.type = d.type AND x.device = d.id)`)
	}
	return strings.Join(conditions, " OR ")
}

// File returns the name of the part's file.
func (p Part) File() string { return p.Name + ".jsonl" }

// A Reminder describes a task that an import leaves to a person, if a part has lines.
type Reminder struct {
	Part string
	When func(Object) bool // chooses the lines; nil: all
	Text string            // their number replaces %d
}

// A Phase orders the steps of an import, each after those that it refers to. Within a phase, the
// order is that of the catalog. The zero value is invalid.
type Phase int

// The phases, in their order.
const (
	Settings Phase = iota + 1
	Types
	Devices
	Groups
	Management // of devices and groups
	Accounts
	Trust // secrets, and those who may vouch for clients
	Data
	Rules        // rules that would have refused the data, or reacted to it
	Restrictions // restrictions that would have blocked the other steps
)

// Uncounted is the Label of a step that an import's report does not count.
const Uncounted = "-"

// A Step imports the lines of one part. It has one of Apply, Instead and Builtin.
type Step struct {
	Part  string
	Phase Phase
	Label string // the step's name, if it differs from that of its part
	Name  string // the template of a line's name, such as {id}
	// Creates says that applying a line twice would not be harmless. A resumed import then skips
	// the lines whose name exists.
	Creates   bool
	Parallel  bool // its lines do not depend on one another, and may be many
	Anonymous bool // it has no personal data, secrets or destinations, apart from e-mail addresses, which are replaced
	Restricts bool // without it, somebody could do more than on the old server

	When    func(Object) bool // chooses the lines for Apply; nil: all
	Apply   ApplyFunc
	Batch   BatchFunc                             // optional, beside Apply: a faster way for a part with many lines
	Instead func(context.Context, Importer) error // for lines that cannot be imported one by one
	Builtin bool                                  // package transfer has the code, because it needs more of the archive than lines
}

// What returns the step's name in a report.
func (s Step) What() string {
	if s.Label != "" && s.Label != Uncounted {
		return s.Label
	}
	return strings.ReplaceAll(s.Part, "-", " ")
}

// An ApplyFunc imports one line.
type ApplyFunc func(ctx context.Context, im Importer, line Object) error

// A BatchFunc imports several lines with few requests. Apply gets the lines that it returns, or all lines
// if its error is a refusal, so that the report names each refused line.
type BatchFunc func(ctx context.Context, im Importer, lines []Object) (rest []Object, err error)

// An Importer is a running import, as its steps see it. Paths are below the new organisation.
type Importer interface {
	// Call makes a request to the API.
	Call(ctx context.Context, method, path string, in, out any) error
	// List calls fn with each item that the API lists, on all pages.
	List(ctx context.Context, path string, fn func(Object) error) error
	// Each calls fn with each line of a part.
	Each(part string, fn func(Object) error) error
	// Run runs a step. Apply runs it for one line, and reports the outcome.
	Run(ctx context.Context, s Step) error
	Apply(ctx context.Context, s Step, line Object) error
	// Refused puts a refusal into the report. It returns any other error.
	Refused(what, name string, err error) error
	// HandOver gives a new secret to the person who imports, unless the export carries the old one.
	// holder is KIND:ID, or "" for a secret that no export carries.
	HandOver(holder string, c Credential) error
	// Target describes the new organisation.
	Target() Target
}

// A Target is the organisation that an import creates.
type Target struct {
	ID, ExportedID string
	Anonymised     bool // it is a copy for development
}

// KeyID returns the id of an API key after the import. It changes only if the organisation's id changes.
func (t Target) KeyID(old string) string {
	return "a-" + t.ID + "-" + strings.TrimPrefix(old, "a-"+t.ExportedID+"-")
}

// A Credential is what a client of the imported organisation needs to connect.
type Credential struct{ Kind, Name, Login, Secret string }

// Send makes one request for each line.
func Send(method, path string, body func(Object) Object) ApplyFunc {
	return func(ctx context.Context, im Importer, line Object) error {
		return im.Call(ctx, method, line.Path(path), body(line), nil)
	}
}

// Restrict applies a restriction by setting a field. An item that was not imported needs no such change.
func Restrict(path, field string, value any) ApplyFunc {
	return func(ctx context.Context, im Importer, line Object) error {
		return UnlessAbsent(im.Call(ctx, http.MethodPatch, line.Path(path), Object{}.With(field, value), nil))
	}
}

// Fields returns a body of some fields of a line.
func Fields(names ...string) func(Object) Object {
	return func(line Object) Object { return line.Only(names...) }
}

// Having chooses the lines in which a field is not empty.
func Having(field string) func(Object) bool { return func(line Object) bool { return line.Has(field) } }

// Being chooses the lines in which a field is true.
func Being(field string) func(Object) bool { return func(line Object) bool { return line.Is(field) } }

// StatusOf returns the status with which the API has refused a request, or 0.
func StatusOf(err error) int {
	if refusal, ok := errors.AsType[*client.Error](err); ok {
		return refusal.Status
	}
	return 0
}

// UnlessAbsent returns nil for the refusal of something that was never set, or was deleted meanwhile.
func UnlessAbsent(err error) error {
	if StatusOf(err) == http.StatusNotFound {
		return nil
	}
	return err
}

// ImportAgent is the User-Agent of the requests that import an organisation.
const ImportAgent = "keepmq-import"

type importingKey struct{}

// Importing marks a request of an import.
func Importing(ctx context.Context) context.Context {
	return context.WithValue(ctx, importingKey{}, true)
}

// IsImporting reports whether a request recreates what was exported, so that a guard against typing mistakes
// does not apply. Any caller can claim that: no permission may depend on it.
func IsImporting(ctx context.Context) bool { return ctx.Value(importingKey{}) != nil }
