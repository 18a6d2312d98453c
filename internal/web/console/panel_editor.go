package console

import (
	"cmp"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/telemetry/dashboard"
	"github.com/keepmq/keepmq/internal/telemetry/history"
)

const panelPath = "/dashboards/panel"

// A panelPage edits one panel beside its preview. Without a dashboard, it compares channels and can keep the result.
type panelPage struct {
	frame
	said
	panelForm
	Dashboard dashboard.Dashboard // zero: the panel belongs to none yet
	Action    string              // of the form; it keeps the preview's period
	Version   string
	Index     string // "": the panel is new
	Device    string // that a dashboard for a type is previewed with

	Kinds   []panelKind
	Scopes  []choiceGroup
	Typed   bool // there are too many devices to list, so one can be typed
	Rows    []sourceRow
	Targets []input // choose the dashboard for a panel that has none
	Preview *board
	Hint    string // why there is no preview
}

// A choiceGroup is a part of a list to choose from.
type choiceGroup struct {
	Label   string
	Choices []choice
}

// A sourceRow is one source in the editor.
type sourceRow struct {
	dashboard.PanelSource
	Scope    string
	Channels []choice
	Many     bool // it stands for several devices
	Combines bool // which the panel can combine
}

// Unfolded reports whether the folded settings have a value, or may have a mistake. The size is set by dragging, too.
func (p panelPage) Unfolded() bool {
	control := p.Options.Control
	typed := p.Title + p.Unit + p.Decimals + p.Min + p.Max + p.Options.Interval + control.On + control.Off
	return p.Wrong != "" || typed != "" || len(p.Thresholds) > 0 || control.Confirm || slices.ContainsFunc(p.OptionLists(), input.isUnusual)
}

// ThresholdRows returns the thresholds, and a row to add another with.
func (p panelPage) ThresholdRows() []thresholdRow {
	if len(p.Thresholds) >= dashboard.MaxThresholds {
		return p.Thresholds
	}
	return append(slices.Clone(p.Thresholds), thresholdRow{Level: dashboard.Critical})
}

// Combinations returns the ways to show several devices.
func (p panelPage) Combinations() []choice {
	all := []choice{
		{"", "Each device"}, {dashboard.Mean, "Their average"}, {dashboard.Sum, "Their sum"}, {dashboard.Min, "The lowest"}, {dashboard.Max, "The highest"},
		{dashboard.Count, "How many report"}, {dashboard.Top, "The top devices"}, {dashboard.Bottom, "The bottom devices"},
	}
	offered := dashboard.Panel{Kind: p.Kind}.Combinations()
	return slices.DeleteFunc(all, func(c choice) bool { return c.Value != "" && !slices.Contains(offered, c.Value) })
}

// Sizes returns the choices for the width or the height.
func (panelPage) Sizes() (all []string) {
	for n := range dashboard.Columns {
		all = append(all, strconv.Itoa(n+1))
	}
	return all
}

var errNoPanel = errs.E(errs.NotFound, "the dashboard has no such panel any more; open it again")

// panelIndex returns the index of the panel that a form names.
func panelIndex(text string, d dashboard.Definition) (int, error) {
	i, err := strconv.Atoi(text)
	if err != nil || i < 0 || i >= len(d.Panels) {
		return 0, errNoPanel
	}
	return i, nil
}

// editPanel shows the editor, and on a POST also previews, saves or removes the panel.
func (s *server) editPanel(w http.ResponseWriter, r *http.Request, actor iam.Actor, f frame) (err error) {
	p := panelPage{frame: f, Kinds: panelKinds, Action: panelPath + "?" + only(r.URL.Query(), "range", "from", "to", "zone").Encode()}
	p.Index, p.Device = r.FormValue("panel"), r.FormValue("device")
	if id := r.FormValue("id"); id != "" {
		if p.Dashboard, err = s.Dashboards.Get(r.Context(), actor, p.Org.ID, id); err != nil {
			return err
		}
	}
	p.Version = cmp.Or(r.PostFormValue("version"), strconv.FormatInt(p.Dashboard.Version, 10))
	if p.panelForm, err = p.firstForm(r); err != nil {
		return err
	}
	if do := r.PostFormValue("do"); do == "save" || do == "remove" {
		r = collectWarnings(r)
		d, err := s.savePanel(r, actor, p)
		if err == nil {
			return s.warnAndRedirect(w, r, actor, pageOf("/dashboards/one", p.Org.ID, "id", d.ID, "device", p.Device))
		}
		if err := p.refused(err); err != nil {
			return err
		}
	}
	if err := s.fillEditor(r, actor, &p); err != nil {
		return err
	}
	return s.render(w, r, p.status(), "panel.html", p)
}

// firstForm returns what was posted, or the stored panel, or a new one with the channels that the address picks.
func (p panelPage) firstForm(r *http.Request) (panelForm, error) {
	if r.Method == http.MethodPost {
		return readPanelForm(r.PostForm), nil
	}
	if p.Index != "" {
		i, err := panelIndex(p.Index, p.Dashboard.Definition)
		if err != nil {
			return panelForm{}, err
		}
		return formOfPanel(p.Dashboard.Definition.Panels[i]), nil
	}
	picks := r.URL.Query()["pick"]
	if len(picks) > dashboard.MaxSources {
		return panelForm{}, errs.E(errs.Invalid, "choose at most %d channels to compare", dashboard.MaxSources)
	}
	form := panelForm{Kind: dashboard.KindSeries}
	for _, pick := range picks {
		form.Sources = append(form.Sources, sourceIn(pick))
	}
	return form, nil
}

func (s *server) savePanel(r *http.Request, actor iam.Actor, p panelPage) (dashboard.Dashboard, error) {
	removing := r.PostFormValue("do") == "remove"
	changed, err := p.panel()
	if err != nil && !removing {
		return dashboard.Dashboard{}, err
	}
	edit := func(d *dashboard.Dashboard) error {
		if p.Index == "" && !removing {
			d.Definition.Panels = append(d.Definition.Panels, changed)
			return nil
		}
		i, err := panelIndex(p.Index, d.Definition)
		if err != nil {
			return err
		}
		d.Definition.Panels[i] = changed
		if removing {
			d.Definition.Panels = slices.Delete(d.Definition.Panels, i, i+1)
		}
		return nil
	}
	if p.Index != "" || removing {
		return s.updateDashboard(r, actor, p.Org.ID, edit)
	}
	// Adding a panel undoes nobody's change, so it needs no version.
	if id := cmp.Or(p.Dashboard.ID, r.PostFormValue("target")); id != "" {
		return s.Dashboards.Update(r.Context(), actor, p.Org.ID, id, 0, edit)
	}
	definition := dashboard.Definition{Name: posted(r, "name"), Panels: []dashboard.Panel{changed}}
	return s.Dashboards.Create(r.Context(), actor, p.Org.ID, definition, dashboard.Sharing{})
}

// fillEditor adds the preview and all lists of choices.
func (s *server) fillEditor(r *http.Request, actor iam.Actor, p *panelPage) error {
	definition := dashboard.Definition{Name: "Preview", Type: p.Dashboard.Definition.Type, Range: p.Dashboard.Definition.Range}
	definition.Zone = p.Dashboard.Definition.Zone
	if draft, err := p.panel(); err != nil {
		p.Hint = errs.Message(err)
	} else {
		definition.Panels = []dashboard.Panel{draft}
	}
	v, err := s.Dashboards.Preview(r.Context(), actor, p.Org.ID, definition, p.Device)
	if err != nil {
		return err
	}
	if p.Preview, err = s.newBoard(r, p.Org.ID, v, ""); err != nil {
		return err
	}
	if err := s.fillScopes(r, actor, p); err != nil {
		return err
	}
	for _, source := range p.rows() {
		row, err := p.sourceRow(r, v, source)
		if err != nil {
			return err
		}
		p.Rows = append(p.Rows, row)
	}
	if p.Dashboard.ID == "" {
		p.Targets, err = s.targetForm(r, actor, p.frame)
	}
	return err
}

// fillScopes lists the devices, types and groups that a source can name.
func (s *server) fillScopes(r *http.Request, actor iam.Actor, p *panelPage) error {
	reader, err := s.History.Reader(r.Context(), actor, p.Org.ID)
	if err != nil {
		return err
	}
	types, err := s.typesInUse(r, actor, p.frame, reader)
	if err != nil {
		return err
	}
	groups, err := s.ownGroups(r, actor, p.Org.ID)
	if err != nil {
		return err
	}
	many := choiceGroup{Label: "Many devices", Choices: []choice{{"", "All devices"}}}
	if p.Dashboard.Definition.Type != "" {
		p.Scopes = []choiceGroup{{"This dashboard", []choice{{"", "The chosen device"}}}}
		many.Choices = nil
	}
	for _, typ := range types {
		many.Choices = append(many.Choices, choice{scopeOf(dashboard.PanelSource{Type: typ}), "All of type " + typ})
	}
	for _, group := range groups {
		many.Choices = append(many.Choices, choice{scopeOf(dashboard.PanelSource{Group: group}), "All in group " + p.GroupName(group)})
	}
	singles, more, err := singleScopes(r, reader, p.DeviceName)
	p.Scopes, p.Typed = append(append(p.Scopes, many), singles...), more
	return err
}

// singleScopes lists devices by type, and recorded topics. more reports that some are left out.
func singleScopes(r *http.Request, reader *history.Reader, nameOf func(source string) string) (all []choiceGroup, more bool, err error) {
	add := func(label, source, words string) {
		if len(all) == 0 || all[len(all)-1].Label != label {
			all = append(all, choiceGroup{Label: label})
		}
		last := &all[len(all)-1]
		last.Choices = append(last.Choices, choice{scopeOf(dashboard.PanelSource{Device: source}), words})
	}
	devices, err := reader.Select(r.Context(), history.Selection{}, dashboard.MaxDevices)
	if err != nil {
		return nil, false, err
	}
	dashboard.SortSources(devices)
	uses := map[string]int{}
	for _, d := range devices {
		name, _ := d.Device()
		uses[name.ID]++
	}
	for _, d := range devices {
		if name, ok := d.Device(); ok && uses[name.ID] > 1 {
			add(name.Type, d.Name, d.Name)
		} else if ok {
			add(name.Type, d.Name, nameOf(d.Name))
		}
	}
	topics, more, err := reader.Topics(r.Context(), dashboard.MaxDevices)
	for _, topic := range topics {
		add("Topics", topic, topic)
	}
	return all, more || len(devices) == dashboard.MaxDevices, err
}

// sourceRow returns a source with the channels that it can name, and makes sure that its devices are among the choices.
func (p *panelPage) sourceRow(r *http.Request, v *dashboard.View, source dashboard.PanelSource) (sourceRow, error) {
	row := sourceRow{PanelSource: source, Scope: scopeOf(source)}
	isOne := source.Device != "" || row.Scope == "" && source.Where == "" && v.Definition.Type != ""
	row.Many = !isOne
	row.Combines = !isOne && dashboard.Panel{Kind: p.Kind}.Combinations() != nil
	listed := slices.ContainsFunc(p.Scopes, func(g choiceGroup) bool {
		return slices.ContainsFunc(g.Choices, func(c choice) bool { return c.Value == row.Scope })
	})
	if !listed {
		words := strings.Join(strings.Fields(source.Device+" "+source.Type+" "+source.Group), " in ")
		p.Scopes = append(p.Scopes, choiceGroup{"Other", []choice{{row.Scope, words}}})
	}
	channels, err := v.Channels(r.Context(), source)
	if err != nil && errs.CodeOf(err) != errs.Invalid { // the preview says what is wrong with the name
		return row, err
	}
	for _, c := range channels {
		row.Channels = append(row.Channels, choice{c.Name, c.Display.Label})
	}
	if source.Channel != "" && !slices.ContainsFunc(row.Channels, func(c choice) bool { return c.Value == source.Channel }) {
		row.Channels = append(row.Channels, choice{source.Channel, source.Channel + " (no readings)"})
	}
	return row, nil
}

// targetForm asks which dashboard a panel is to go on.
func (s *server) targetForm(r *http.Request, actor iam.Actor, f frame) ([]input, error) {
	all, err := s.Dashboards.List(r.Context(), actor, f.Org.ID)
	target := input{Name: "target", Label: "Keep it on", Choices: []choice{{"", "A new dashboard"}}}
	for _, d := range all {
		if d.Editable && d.Definition.Type == "" {
			target.Choices = append(target.Choices, choice{d.ID, d.Definition.Name})
		}
	}
	if r.PostFormValue("target") != "" {
		return refill(r, target), err
	}
	return refill(r, target, input{Name: "name", Label: "Name of the dashboard", Value: "My dashboard", Max: dashboard.MaxName}), err
}
