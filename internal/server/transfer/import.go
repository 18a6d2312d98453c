package transfer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"sync"

	"github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/safetext"
)

// unfinished ends the name of an organisation until its import is complete. Only such an organisation is imported into again.
const unfinished = " (importing)"

// maxFailures is how many failures a Report describes.
const maxFailures = 100

// Options adjust an import.
type Options struct {
	ID, Name string // of the new organisation; "": as exported
	// Anonymise imports only what a copy for development needs, without e-mail addresses.
	Anonymise bool
	// NewSecrets ignores the secrets that the export may carry.
	NewSecrets bool
	// Credential is given each new token or password, one at a time. It may be nil.
	Credential func(Credential) error
	// Progress is told how much is done, from 0 to 1. It may be nil.
	Progress func(float64)
}

// A Credential is what a client of the imported organisation needs to connect.
type Credential struct{ Kind, Name, Login, Secret string }

// A Report says what became of an import.
type Report struct {
	Org      string   `json:"org"`
	Name     string   `json:"name"`
	Imported []Count  `json:"imported"`
	Failed   int      `json:"failed"`
	Failures []string `json:"failures,omitempty"` // the first of them
	ToDo     []string `json:"to_do,omitempty"`    // what an import cannot do, and a person must
	LeftOut  []string `json:"left_out,omitempty"` // what no export has
}

// A Count is how many things of one kind an organisation has got.
type Count struct {
	What  string `json:"what"`
	Count int    `json:"count"`
}

// Import creates the organisation of an archive. What the server refuses is in the report, and the
// import goes on. After an error, the same call continues where this one stopped.
func Import(ctx context.Context, api *client.Client, archive *Archive, o Options) (Report, error) {
	im := &importer{api: api, archive: archive, options: o, keys: map[string]bool{}}
	im.report.Org = cmp.Or(o.ID, archive.Manifest.Org)
	im.report.Name = cmp.Or(o.Name, archive.organisation.text("name"))
	if o.Anonymise {
		im.masker = &masker{}
		im.report.Name = im.masker.text(im.report.Name)
	}
	if err := im.checkSecrets(ctx); err != nil {
		return Report{}, err
	}
	if err := im.createOrganisation(ctx); err != nil {
		return Report{}, err
	}
	if err := im.disableOrganisation(ctx); err != nil {
		return im.report, err
	}
	for _, s := range im.steps() {
		if o.Anonymise && !s.anonymous {
			continue
		}
		failed := im.report.Failed
		if err := im.run(ctx, s); err != nil {
			return im.report, fmt.Errorf("import %s: %w", s.what(), err)
		}
		if s.restricts && im.report.Failed > failed {
			im.unrestricted = append(im.unrestricted, s.what())
		}
	}
	if !o.Anonymise {
		im.report.ToDo = append(im.report.ToDo, archive.toDo(im.envelope != nil)...)
		im.report.LeftOut = omissions
	}
	return im.report, im.finish(ctx)
}

type importer struct {
	api     *client.Client
	archive *Archive
	options Options
	masker  *masker // nil unless it anonymises
	resumed bool
	keys    map[string]bool // the ids of the imported API keys

	envelope *ExportEnvelope // nil unless it imports secrets
	leftOut  map[string]bool // the holders who need a new secret even so

	unrestricted []string // the steps whose restrictions the server has refused

	mu     sync.Mutex // guards the fields below, and the calls of the functions in options
	report Report
	done   int // see showProgress
}

// call makes a request below the new organisation.
func (im *importer) call(ctx context.Context, method, path string, in, out any) error {
	return im.api.Do(ctx, method, im.orgPath()+path, in, out)
}

func (im *importer) orgPath() string { return "/orgs/" + url.PathEscape(im.report.Org) }

func (im *importer) createOrganisation(ctx context.Context) error {
	var existing client.Org
	err := im.call(ctx, http.MethodGet, "", nil, &existing)
	if err == nil && strings.HasSuffix(existing.Name, unfinished) {
		im.resumed = true
		return nil
	}
	if err != nil && !isRefusal(err) {
		return err
	}
	name := safetext.Chars(im.report.Name, 80) + unfinished
	request := as[client.NewOrg](im.archive.organisation).with("id", im.report.Org).with("name", name)
	if request.has("home") {
		request = request.with("home", request.child("home").with("anonymous", false)) // until it is disabled
	}
	err = im.api.Do(ctx, http.MethodPost, "/orgs", request, nil)
	if statusOf(err) == http.StatusConflict {
		return errs.E(errs.Conflict, "this server has, or had, an organisation with the id %s; choose another with --id", safetext.Quote(im.report.Org))
	}
	return err
}

// disableOrganisation keeps all clients out until finish. Its members can still use the API.
func (im *importer) disableOrganisation(ctx context.Context) error {
	change := object{}.with("disabled", true)
	if home := im.archive.organisation.child("home"); home.is("anonymous") {
		change = change.with("home", home.only("anonymous"))
	}
	return errs.While("disable the organisation", im.call(ctx, http.MethodPatch, "", change, nil))
}

// finish is the commit point: one request gives the organisation its name and its state.
func (im *importer) finish(ctx context.Context) error {
	was := im.archive.organisation
	change := object{}.with("name", im.report.Name).with("disabled", !im.options.Anonymise && was.is("disabled"))
	if len(im.unrestricted) > 0 && !im.options.Anonymise {
		change = change.with("disabled", true)
		im.note("The organisation is disabled, because restrictions were refused (%s). Add them, then run: keepmq org enable %s",
			strings.Join(im.unrestricted, ", "), im.report.Org)
	}
	if was.is("second_factor") && !im.options.Anonymise {
		err := im.call(ctx, http.MethodPatch, "", change.with("second_factor", true), nil)
		if !isRefusal(err) {
			return errs.While("name the organisation", err)
		}
		im.fail("organisation", "second_factor", describe(err)) // the caller is its only member
	}
	return errs.While("name the organisation", im.call(ctx, http.MethodPatch, "", change, nil))
}

// A step imports the lines of one part, or else does something of its own.
type step struct {
	part  string
	label string // what it is called, if not as its part; "-": it is not counted
	name  string // the template of a line's name, such as {id}
	// creates says that applying a line twice would not be harmless. A resumed import then skips
	// the lines whose name exists.
	creates   bool
	parallel  bool // its lines do not depend on one another, and may be many
	anonymous bool // it has no personal data, secrets or destinations, apart from what masker replaces
	restricts bool // without it, somebody could do more than on the old server
	when      func(object) bool
	apply     func(context.Context, object) error
	instead   func(context.Context) error
}

func (s step) what() string {
	if s.label != "" && s.label != uncounted {
		return s.label
	}
	return strings.ReplaceAll(s.part, "-", " ")
}

const (
	uncounted = "-"
	workers   = 8 // so that the server commits several lines at once
)

func (im *importer) run(ctx context.Context, s step) error {
	if s.instead != nil {
		return s.instead(ctx)
	}
	existing, err := im.existing(ctx, s)
	if err != nil {
		return err
	}
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	var running sync.WaitGroup
	slots := make(chan struct{}, workers)
	err = im.each(s.part, func(line object) error {
		if s.when != nil && !s.when(line) {
			return nil
		}
		if name := line.name(s.name); existing[name] > 0 {
			existing[name]--
			im.count(s.what(), 1)
			return nil
		}
		if !s.parallel {
			return im.apply(ctx, s, line)
		}
		slots <- struct{}{}
		running.Go(func() {
			defer func() { <-slots }()
			if err := im.apply(ctx, s, line); err != nil {
				stop(err)
			}
		})
		return context.Cause(ctx)
	})
	running.Wait()
	if err != nil {
		return err
	}
	return context.Cause(ctx)
}

// each is Archive.each, with e-mail addresses replaced if the import anonymises.
func (im *importer) each(part string, fn func(object) error) error {
	return im.archive.each(part, func(line object) error {
		if im.masker != nil {
			line = im.masker.line(line)
		}
		return fn(line)
	})
}

// existing counts the names that an earlier run has created in a step.
func (im *importer) existing(ctx context.Context, s step) (map[string]int, error) {
	names := map[string]int{}
	if !im.resumed || !s.creates || im.archive.lines(s.part) == 0 {
		return names, nil
	}
	err := eachItem(ctx, im.api, im.orgPath()+partNamed(s.part).path, func(item object) error {
		names[item.name(s.name)]++
		return nil
	})
	return names, err
}

func (im *importer) apply(ctx context.Context, s step, line object) error {
	err := s.apply(ctx, line)
	if err != nil {
		return im.refused(s.what(), line.name(s.name), err)
	}
	if s.label != uncounted {
		im.count(s.what(), 1)
	}
	return nil
}

// isRefusal reports whether the server has refused one request, so that others may still succeed.
func isRefusal(err error) bool {
	status := statusOf(err)
	return status >= 300 && status < 500 && status != http.StatusUnauthorized
}

// refused puts a refusal into the report. It returns any other error.
func (im *importer) refused(what, name string, err error) error {
	if !isRefusal(err) {
		return err
	}
	im.fail(what, name, describe(err))
	return nil
}

// describe returns an error's text with what it says about single fields.
func describe(err error) string {
	text := err.Error()
	if refusal, ok := errors.AsType[*client.Error](err); ok {
		for _, field := range refusal.Errors {
			text += "; " + strings.TrimPrefix(field.Location, "body.") + ": " + field.Message
		}
	}
	return text
}

func (im *importer) fail(what, name, reason string) {
	im.mu.Lock()
	defer im.mu.Unlock()
	im.report.Failed++
	if len(im.report.Failures) < maxFailures {
		subject := strings.TrimSuffix(what+", "+name, ", ")
		im.report.Failures = append(im.report.Failures, safetext.Line(subject+": "+reason, 500))
	}
}

// note adds a line to what is left to do.
func (im *importer) note(format string, args ...any) {
	im.mu.Lock()
	defer im.mu.Unlock()
	im.report.ToDo = append(im.report.ToDo, safetext.Line(fmt.Sprintf(format, args...), 500))
}

// readingsPerLine is how many readings take about as long as one line of a part.
const readingsPerLine = 1000

// showProgress estimates from what takes longest.
func (im *importer) showProgress(what string, n int) {
	weight := map[string]int{"devices": readingsPerLine, "MQTT users": readingsPerLine, "retained messages": readingsPerLine, "readings": 1}
	im.done += n * weight[what]
	a := im.archive
	total := (a.lines("devices")+a.lines("users")+a.lines("retained"))*readingsPerLine + int(a.readings.count)
	if im.options.Progress != nil && total > 0 {
		im.options.Progress(min(float64(im.done)/float64(total), 1))
	}
}

func (im *importer) count(what string, n int) {
	im.mu.Lock()
	defer im.mu.Unlock()
	im.showProgress(what, n)
	for i, c := range im.report.Imported {
		if c.What == what {
			im.report.Imported[i].Count += n
			return
		}
	}
	im.report.Imported = append(im.report.Imported, Count{what, n})
}

func (im *importer) handOver(c Credential) error {
	if im.options.Credential == nil || c.Secret == "" {
		return nil
	}
	im.mu.Lock()
	defer im.mu.Unlock()
	return im.options.Credential(c)
}
