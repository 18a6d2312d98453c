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
	"github.com/keepmq/keepmq/internal/operations/catalog"
	"github.com/keepmq/keepmq/internal/storage/resource"
)

// unfinished is the suffix of an organisation's name until its import is complete. An import can be repeated only into such an organisation.
const unfinished = " (importing)"

// maxFailures is how many failures a Report describes.
const maxFailures = 100

// Options adjust an import.
type Options struct {
	ID, Name string // of the new organisation; "": as exported
	// Anonymise imports only the data that a development copy needs, without e-mail addresses.
	Anonymise bool
	// NewSecrets ignores the secrets that the export may carry.
	NewSecrets bool
	// Credential is given each new token or password, one at a time. It may be nil.
	Credential func(Credential) error
	// Progress is told how much is done, from 0 to 1. It may be nil.
	Progress func(float64)
}

// A Credential is what a client of the imported organisation needs to connect.
type Credential = resource.Credential

// A Report says what became of an import.
type Report struct {
	Org      string   `json:"org"`
	Name     string   `json:"name"`
	Imported []Count  `json:"imported"`
	Failed   int      `json:"failed"`
	Failures []string `json:"failures,omitempty"` // the first of them
	ToDo     []string `json:"to_do,omitempty"`    // steps that an import cannot do, and a person must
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
	marked := *api
	marked.Agent = resource.ImportAgent
	im := &importer{api: &marked, archive: archive, options: o, keys: map[string]bool{}}
	im.report.Org = cmp.Or(o.ID, archive.Manifest.Org)
	im.report.Name = cmp.Or(o.Name, archive.organisation.Text("name"))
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
	for _, s := range catalog.Steps() {
		if o.Anonymise && !s.Anonymous {
			continue
		}
		failed := im.report.Failed
		if err := im.Run(ctx, s); err != nil {
			return im.report, fmt.Errorf("import %s: %w", s.What(), err)
		}
		if s.Restricts && im.report.Failed > failed {
			im.unrestricted = append(im.unrestricted, s.What())
		}
	}
	if !o.Anonymise {
		im.report.ToDo = append(im.report.ToDo, archive.toDo(im.envelope != nil)...)
		im.report.LeftOut = catalog.LeftOut()
	}
	return im.report, im.finish(ctx)
}

// An importer is a running import. It implements resource.Importer.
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

// Call makes a request below the new organisation.
func (im *importer) Call(ctx context.Context, method, path string, in, out any) error {
	return im.api.Do(ctx, method, im.orgPath()+path, in, out)
}

func (im *importer) List(ctx context.Context, path string, fn func(object) error) error {
	return eachItem(ctx, im.api, im.orgPath()+path, fn)
}

func (im *importer) Target() resource.Target {
	return resource.Target{
		ID:         im.report.Org,
		ExportedID: im.archive.Manifest.Org,
		Anonymised: im.options.Anonymise,
	}
}

func (im *importer) orgPath() string { return "/orgs/" + url.PathEscape(im.report.Org) }

func (im *importer) createOrganisation(ctx context.Context) error {
	var existing client.Org
	err := im.Call(ctx, http.MethodGet, "", nil, &existing)
	if err == nil && strings.HasSuffix(existing.Name, unfinished) {
		im.resumed = true
		return nil
	}
	if err != nil && !isRefusal(err) {
		return err
	}
	name := safetext.Chars(im.report.Name, 80) + unfinished
	request := resource.As[client.NewOrg](im.archive.organisation).With("id", im.report.Org).With("name", name)
	if request.Has("home") {
		request = request.With("home", request.Child("home").With("anonymous", false)) // until it is disabled
	}
	err = im.api.Do(ctx, http.MethodPost, "/orgs", request, nil)
	if resource.StatusOf(err) == http.StatusConflict {
		return errs.E(errs.Conflict, "this server has, or had, an organisation with the id %s; choose another with --id", safetext.Quote(im.report.Org))
	}
	return err
}

// disableOrganisation keeps all clients out until finish. Its members can still use the API.
func (im *importer) disableOrganisation(ctx context.Context) error {
	change := object{}.With("disabled", true)
	if home := im.archive.organisation.Child("home"); home.Is("anonymous") {
		change = change.With("home", home.Only("anonymous"))
	}
	return errs.While("disable the organisation", im.Call(ctx, http.MethodPatch, "", change, nil))
}

// finish is the commit point: one request gives the organisation its name and its state.
func (im *importer) finish(ctx context.Context) error {
	was := im.archive.organisation
	change := object{}.With("name", im.report.Name).With("disabled", !im.options.Anonymise && was.Is("disabled"))
	if len(im.unrestricted) > 0 && !im.options.Anonymise {
		change = change.With("disabled", true)
		im.note("The organisation is disabled, because restrictions were refused (%s). Add them, then run: keepmq org enable %s",
			strings.Join(im.unrestricted, ", "), im.report.Org)
	}
	if was.Is("second_factor") && !im.options.Anonymise {
		err := im.Call(ctx, http.MethodPatch, "", change.With("second_factor", true), nil)
		if !isRefusal(err) {
			return errs.While("name the organisation", err)
		}
		im.fail("organisation", "second_factor", describe(err)) // the caller is its only member
	}
	return errs.While("name the organisation", im.Call(ctx, http.MethodPatch, "", change, nil))
}

// runBuiltin runs a step that needs more from the archive than the lines of parts.
func (im *importer) runBuiltin(ctx context.Context, part string) error {
	switch part {
	case "api-keys":
		if err := im.createAPIKeys(ctx); err != nil {
			return err
		}
		return im.disableOtherKeys(ctx)
	case secretsLeftOut:
		return im.importSecrets(ctx)
	case "channels":
		return im.importHistory(ctx)
	case "artifacts":
		return im.pushArtifacts(ctx)
	}
	return errors.New("there is no built-in step for it")
}

func (im *importer) Run(ctx context.Context, s resource.Step) error {
	if s.Builtin {
		return im.runBuiltin(ctx, s.Part)
	}
	if s.Instead != nil {
		return s.Instead(ctx, im)
	}
	existing, err := im.existing(ctx, s)
	if err != nil {
		return err
	}
	run := im.startStep(ctx, s)
	err = im.Each(s.Part, func(line object) error {
		if s.When != nil && !s.When(line) {
			return nil
		}
		if name := line.Name(s.Name); existing[name] > 0 {
			existing[name]--
			im.count(s.What(), 1)
			return nil
		}
		return run.add(line)
	})
	return run.finish(err)
}

// Each is Archive.each, with e-mail addresses replaced if the import anonymises.
func (im *importer) Each(part string, fn func(object) error) error {
	chosen, err := im.archive.withoutFormerDefaults(part)
	if err != nil {
		return err
	}
	return im.archive.each(part, func(line object) error {
		line = chosen(line)
		if part == "recording" && !im.archive.Manifest.ChosenRetention {
			line = im.archive.withChosenRetention(line)
		}
		if im.masker != nil {
			line = im.masker.line(line)
		}
		return fn(line)
	})
}

// existing counts the names that an earlier run has created in a step.
func (im *importer) existing(ctx context.Context, s resource.Step) (map[string]int, error) {
	names := map[string]int{}
	if !im.resumed || !s.Creates || im.archive.lines(s.Part) == 0 {
		return names, nil
	}
	err := im.List(ctx, partNamed(s.Part).Path, func(item object) error {
		names[item.Name(s.Name)]++
		return nil
	})
	return names, err
}

func (im *importer) Apply(ctx context.Context, s resource.Step, line object) error {
	err := s.Apply(ctx, im, line)
	if err != nil {
		return im.Refused(s.What(), line.Name(s.Name), err)
	}
	if s.Label != resource.Uncounted {
		im.count(s.What(), 1)
	}
	return nil
}

// isRefusal reports whether the server has refused one request, so that others may still succeed.
func isRefusal(err error) bool {
	status := resource.StatusOf(err)
	return status >= 300 && status < 500 && status != http.StatusUnauthorized
}

// Refused puts a refusal into the report. It returns any other error.
func (im *importer) Refused(what, name string, err error) error {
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

// note adds a line to the report's to-do list.
func (im *importer) note(format string, args ...any) {
	im.mu.Lock()
	defer im.mu.Unlock()
	im.report.ToDo = append(im.report.ToDo, safetext.Line(fmt.Sprintf(format, args...), 500))
}

// readingsPerLine is how many readings take about as long as one line of a part.
const readingsPerLine = 1000

// showProgress reports the progress, estimated from the work that takes longest.
func (im *importer) showProgress(what string, n int) {
	weight := map[string]int{"devices": readingsPerLine, "MQTT users": readingsPerLine, "retained messages": readingsPerLine, "readings": 1, "aggregates": 1}
	im.done += n * weight[what]
	a := im.archive
	total := (a.lines("devices")+a.lines("users")+a.lines("retained"))*readingsPerLine + int(a.readings.count+a.aggregates.count)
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

func (im *importer) HandOver(holder string, c Credential) error {
	carried := holder != "" && im.envelope != nil && !im.leftOut[holder] // importSecrets replaces it
	if carried || im.options.Credential == nil || c.Secret == "" {
		return nil
	}
	im.mu.Lock()
	defer im.mu.Unlock()
	return im.options.Credential(c)
}
