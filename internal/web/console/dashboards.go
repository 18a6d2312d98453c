package console

import (
	"cmp"
	"errors"
	"io"
	"mime"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/safetext"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/devices"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/telemetry/dashboard"
	"github.com/keepmq/keepmq/internal/telemetry/history"
)

// maxDashboardForm bounds the forms that carry a dashboard's file, a panel, a logo or the channels of a type.
const maxDashboardForm = dashboard.MaxFile + maxBody

// A dashboardsPage lists the dashboards that somebody sees.
type dashboardsPage struct {
	frame
	said
	Dashboards []dashboard.Dashboard
	Types      []string // that have no dashboard of their own
	Form       []input
	Recording  bool
}

// Audience says who sees a dashboard.
func (p dashboardsPage) Audience(s dashboard.Sharing) string { return p.audienceWords(s) }

func (f frame) audienceWords(s dashboard.Sharing) string {
	switch {
	case s.Audience == dashboard.Private:
		return "Only you"
	case s.Audience == dashboard.Org:
		return "Everybody in the organisation"
	case len(s.Groups) == 0:
		return "Members who see all devices"
	case len(s.Groups) == 1:
		return "Group " + f.GroupName(s.Groups[0])
	}
	return "Groups " + f.GroupNames(s.Groups)
}

// Outline returns the first panels of a dashboard, for its thumbnail.
func (dashboardsPage) Outline(d dashboard.Dashboard) (panels []panel) {
	for _, p := range d.Definition.Panels[:min(len(d.Definition.Panels), 12)] {
		panels = append(panels, panel{Content: dashboard.Content{Panel: p}})
	}
	return panels
}

func (s *server) dashboards(w http.ResponseWriter, r *http.Request, actor iam.Actor, what said) (err error) {
	ctx := r.Context()
	p := dashboardsPage{said: what}
	if p.frame, err = s.ofOrg(r, actor); err != nil {
		return err
	}
	if search := r.URL.Query().Get("q"); search != "" { // the channels had this address
		return redirect(w, r, pageOf("/dashboards/channels", p.Org.ID, "q", search))
	}
	reader, err := s.History.Reader(ctx, actor, p.Org.ID)
	if err != nil {
		return err
	}
	p.Recording = reader.Enabled
	if p.Dashboards, err = s.Dashboards.List(ctx, actor, p.Org.ID); err != nil {
		return err
	}
	types, err := s.typesInUse(r, actor, p.frame, reader)
	if err != nil {
		return err
	}
	subjects := []choice{{"", "Devices of my choice"}}
	for _, typ := range types {
		subjects = append(subjects, choice{typ, "Any one device of type " + typ})
		isOwn := func(d dashboard.Dashboard) bool {
			return d.Definition.Type == typ && d.Sharing.Audience != dashboard.Private
		}
		if !slices.ContainsFunc(p.Dashboards, isOwn) {
			p.Types = append(p.Types, typ)
		}
	}
	p.Form = refill(r, input{Name: "name", Label: "Name", Max: dashboard.MaxName}, input{Name: "type", Label: "It shows", Choices: subjects})
	return s.render(w, r, p.status(), "dashboards.html", p)
}

// typesInUse returns the device types of which the reader reaches a device.
func (s *server) typesInUse(r *http.Request, actor iam.Actor, f frame, reader *history.Reader) (all []string, err error) {
	if !f.May("type:read") {
		return nil, nil
	}
	types, _, err := s.registry.Devices.DeviceTypes(r.Context(), actor, f.Org.ID, devices.TypeFilter{}, iam.Page{Limit: maxChoices})
	if err != nil {
		return nil, err
	}
	for _, typ := range types {
		found, err := reader.Select(r.Context(), history.Selection{Type: typ.ID}, 1)
		if err != nil {
			return nil, err
		}
		if len(found) > 0 {
			all = append(all, typ.ID)
		}
	}
	return all, nil
}

// uploaded returns the content of a form's file, or nil if none was chosen.
func uploaded(r *http.Request, field string) ([]byte, error) {
	file, header, err := r.FormFile(field)
	if errors.Is(err, http.ErrMissingFile) || errors.Is(err, http.ErrNotMultipart) {
		return nil, nil
	}
	if err != nil {
		return nil, errs.E(errs.Invalid, "the file could not be read; choose it again")
	}
	defer file.Close()
	if header.Size == 0 {
		return nil, errs.E(errs.Invalid, "the file is empty")
	}
	return io.ReadAll(file)
}

// parseUpload reads a form that may have a file, all of it into memory.
func parseUpload(r *http.Request, tooLarge string) error {
	err := r.ParseMultipartForm(maxDashboardForm)
	if err != nil && !errors.Is(err, http.ErrNotMultipart) {
		return errs.E(errs.Invalid, "%s", tooLarge)
	}
	return nil
}

// createDashboard makes a dashboard: an empty one, one from a file, or a copy.
func (s *server) createDashboard(w http.ResponseWriter, r *http.Request, actor iam.Actor) error {
	if err := parseUpload(r, "the file is larger than 512 KiB; choose one that KeepMQ exported"); err != nil {
		return err
	}
	f, err := s.ofOrg(r, actor)
	if err != nil {
		return err
	}
	next := pageOf("/dashboards", f.Org.ID, "done", "saved")
	if r.PostFormValue("do") == "enable" {
		_, err = s.History.Configure(r.Context(), actor, f.Org.ID, history.Change{Enabled: new(true)})
	} else {
		var d dashboard.Dashboard
		d, err = s.postedDashboard(r, actor, f)
		next = pageOf("/dashboards/one", f.Org.ID, "id", d.ID, "device", r.PostFormValue("device"))
	}
	if err != nil {
		return showRefusal(w, r, actor, err, s.dashboards, said{})
	}
	return redirect(w, r, next)
}

func (s *server) postedDashboard(r *http.Request, actor iam.Actor, f frame) (dashboard.Dashboard, error) {
	definition := dashboard.Definition{Name: posted(r, "name"), Type: posted(r, "type"), Zone: posted(r, "zone")}
	switch r.PostFormValue("do") {
	case "import":
		file, err := uploaded(r, "file")
		if err != nil {
			return dashboard.Dashboard{}, err
		}
		if definition, err = dashboard.Parse(file); err != nil {
			return dashboard.Dashboard{}, err
		}
	case "copy":
		v, _, err := s.openBoard(r, actor, f.Org.ID, only(r.PostForm, "id", "type", "device"))
		if err != nil {
			return dashboard.Dashboard{}, err
		}
		if definition, err = v.Portable(r.Context()); err != nil {
			return dashboard.Dashboard{}, err
		}
		if v.Version > 0 {
			definition.Name = safetext.Chars("Copy of "+definition.Name, dashboard.MaxName)
		}
	}
	return s.Dashboards.Create(r.Context(), actor, f.Org.ID, definition, dashboard.Sharing{})
}

// A dashboardHead is the name, the device and the time range above a board: part "board head".
type dashboardHead struct {
	Name        string
	Board       *board
	Devices     []choice   // to choose from
	Device      string     // the ID of the chosen one
	DeviceWords string     // its name
	Keep        url.Values // the parameters that stay when another is chosen
}

func newDashboardHead(r *http.Request, v *dashboard.View, b *board) (dashboardHead, error) {
	head := dashboardHead{Name: v.Definition.Name, Board: b, Keep: only(r.URL.Query(), "org", "id", "type", "range", "from", "to")}
	_, head.Device, _ = strings.Cut(v.Device, ":")
	choices, err := v.Choices(r.Context())
	if err != nil {
		return head, err
	}
	var sources []string
	for _, source := range choices {
		sources = append(sources, source.Name)
	}
	if v.Device != "" && !slices.Contains(sources, v.Device) {
		sources = append(sources, v.Device)
	}
	names, err := v.DeviceNames(r.Context(), sources)
	for _, source := range sources {
		_, id, _ := strings.Cut(source, ":")
		head.Devices = append(head.Devices, choice{id, cmp.Or(names[source], id)})
	}
	head.DeviceWords = cmp.Or(names[v.Device], head.Device)
	return head, err
}

// A dashboardPage shows one dashboard.
type dashboardPage struct {
	frame
	said
	dashboardHead
	View      *dashboard.View
	Audience  string
	Recording bool
}

func (s *server) oneDashboard(w http.ResponseWriter, r *http.Request, actor iam.Actor, f frame) (err error) {
	p := dashboardPage{frame: f, said: newSaid(r)}
	v, b, _, err := s.boardOf(r, actor, p.Org.ID, only(r.URL.Query(), "id", "type", "device"))
	if err != nil {
		return err
	}
	p.View, p.Audience, p.Recording = v, p.audienceWords(v.Sharing), v.Recording()
	if p.dashboardHead, err = newDashboardHead(r, v, b); err != nil {
		return err
	}
	return s.render(w, r, http.StatusOK, "dashboard.html", p)
}

// exportDashboard answers with a dashboard's file.
func (s *server) exportDashboard(w http.ResponseWriter, r *http.Request, actor iam.Actor, org records.Org) error {
	q := r.URL.Query()
	v, _, err := s.openBoard(r, actor, org.ID, only(q, "id", "type", "device"))
	if err != nil {
		return err
	}
	definition, err := v.Portable(r.Context())
	if err != nil {
		return err
	}
	file, err := definition.Export()
	if err != nil {
		return err
	}
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Content-Disposition", mime.FormatMediaType("attachment", map[string]string{"filename": v.Definition.Name + ".json"}))
	_, _ = w.Write(file) // fails only if the browser has gone
	return nil
}
