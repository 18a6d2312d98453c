package console

import (
	"cmp"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/telemetry/dashboard"
	"github.com/keepmq/keepmq/internal/telemetry/history"
)

// A panelForm is a panel as somebody has filled it in so far.
type panelForm struct {
	Kind, Title, Text        string
	Width, Height            string
	Unit, Decimals, Min, Max string
	Sources                  []dashboard.PanelSource // with those that are not complete yet
	Thresholds               []thresholdRow
	Options                  panelOptions
}

// A thresholdRow is a threshold as it was typed.
type thresholdRow struct{ Above, Below, Level string }

// scopeOf returns the value that stands for a source's devices in the form.
func scopeOf(s dashboard.PanelSource) string {
	q := url.Values{}
	for name, value := range map[string]string{"device": s.Device, "type": s.Type, "group": s.Group} {
		if value != "" {
			q.Set(name, value)
		}
	}
	return q.Encode()
}

// sourceIn reads what scopeOf wrote, and a channel if the text has one.
func sourceIn(scope string) dashboard.PanelSource {
	q, _ := url.ParseQuery(scope) // a malformed scope names nothing
	return dashboard.PanelSource{Device: q.Get("device"), Type: q.Get("type"), Group: q.Get("group"), Channel: q.Get("channel")}
}

func numberText[T int | float64](n *T) string {
	if n == nil {
		return ""
	}
	return strconv.FormatFloat(float64(*n), 'f', -1, 64)
}

// formOfPanel returns the form that shows a panel.
func formOfPanel(p dashboard.Panel) panelForm {
	f := panelForm{
		Kind: p.Kind, Title: p.Title, Text: p.Text, Sources: p.Sources, Options: optionsOfPanel(p),
		Unit: p.Unit, Decimals: numberText(p.Decimals), Min: numberText(p.Min), Max: numberText(p.Max),
	}
	if p.Width > 0 {
		f.Width = strconv.Itoa(p.Width)
	}
	if p.Height > 0 {
		f.Height = strconv.Itoa(p.Height)
	}
	for _, t := range p.Thresholds {
		f.Thresholds = append(f.Thresholds, thresholdRow{numberText(t.Above), numberText(t.Below), t.Level})
	}
	return f
}

// rowField returns a field of a form's row. The fields of rows repeat, in the order of the rows.
func rowField(values url.Values, name string, row int) string {
	if row >= len(values[name]) {
		return ""
	}
	return strings.TrimSpace(values[name][row])
}

// readPanelForm reads the editor's fields.
func readPanelForm(values url.Values) panelForm {
	field := func(name string, row int) string { return rowField(values, name, row) }
	f := panelForm{
		Kind: field("kind", 0), Title: field("title", 0), Text: strings.ReplaceAll(field("text", 0), "\r\n", "\n"),
		Width: field("width", 0), Height: field("height", 0), Options: readPanelOptions(values),
		Unit: field("unit", 0), Decimals: field("decimals", 0), Min: field("min", 0), Max: field("max", 0),
	}
	for i := range min(len(values["scope"]), dashboard.MaxSources+1) {
		source := sourceIn(field("scope", i))
		if typed := field("other", i); typed != "" {
			source = dashboard.PanelSource{Device: typed}
		}
		source.Channel, source.Label, source.Combine = field("channel", i), field("label", i), field("combine", i)
		if source.Device == "" {
			source.Where = field("where", i)
		}
		if limit := field("limit", i); limit != "" {
			n, _ := typedInt("limit", limit)
			source.Limit = cmp.Or(n, -1) // the panel's check refuses a value that is not a number
		}
		f.Sources = append(f.Sources, source)
	}
	for i := range min(len(values["level"]), dashboard.MaxThresholds+1) {
		if row := (thresholdRow{field("above", i), field("below", i), field("level", i)}); row.Above != "" || row.Below != "" {
			f.Thresholds = append(f.Thresholds, row)
		}
	}
	return f
}

// chosenSources returns the rows that are sources of a panel of the form's kind.
func (f panelForm) chosenSources() (all []dashboard.PanelSource) {
	kind := dashboard.Panel{Kind: f.Kind}
	for _, s := range f.Sources {
		if s.Channel == "" || !slices.Contains(kind.Combinations(), s.Combine) {
			s.Combine = ""
		}
		if !s.Ranks() {
			s.Limit = 0
		}
		if f.Kind == dashboard.KindAlarms {
			s.Channel, s.Label = "", ""
		}
		repeated := slices.ContainsFunc(all, func(other dashboard.PanelSource) bool { return scopeOf(other) == scopeOf(s) && other.Where == s.Where })
		if s.Channel != "" || !kind.NeedsChannel() && (scopeOf(s) != "" || s.Where != "") && !repeated {
			all = append(all, s)
		}
	}
	return all
}

// rows returns the rows to show: the sources, and one to add another with.
func (f panelForm) rows() []dashboard.PanelSource {
	rows := f.chosenSources()
	var spare dashboard.PanelSource
	if n := len(f.Sources); n > 0 && f.Kind != dashboard.KindAlarms && !f.IsControl() {
		spare = sourceIn(scopeOf(f.Sources[n-1]))
		spare.Where = f.Sources[n-1].Where
	}
	if len(rows) < dashboard.MaxSources {
		rows = append(rows, spare)
	}
	return rows
}

// optionalNumber reads a field that may be empty.
func optionalNumber(field, text string) (*float64, error) {
	if text == "" {
		return nil, nil
	}
	n, err := typedNumber(field, text)
	if err != nil {
		return nil, err
	}
	return &n, nil
}

// panel returns the panel that the form describes, if it is valid.
func (f panelForm) panel() (p dashboard.Panel, err error) {
	p = dashboard.Panel{Kind: f.Kind, Title: f.Title}
	p.Width, _ = strconv.Atoi(f.Width) // anything else is the kind's own size
	p.Height, _ = strconv.Atoi(f.Height)
	if f.Kind == dashboard.KindText {
		p.Text = f.Text
		return p, p.Check()
	}
	p.Sources, p.Unit = f.chosenSources(), f.Unit
	var mistakes iam.Mistakes
	number := func(field, text string) *float64 {
		n, err := optionalNumber(field, text)
		mistakes.Add(err)
		return n
	}
	mistakes.Add(f.Options.apply(&p))
	p.Decimals, err = history.ParseDecimals(f.Decimals)
	mistakes.Add(err)
	p.Min, p.Max = number("the minimum", f.Min), number("the maximum", f.Max)
	for _, row := range f.Thresholds {
		p.Thresholds = append(p.Thresholds, dashboard.Threshold{Level: row.Level, Above: number("above", row.Above), Below: number("below", row.Below)})
	}
	if err := mistakes.Err(); err != nil {
		return p, err
	}
	return p, p.Check()
}
