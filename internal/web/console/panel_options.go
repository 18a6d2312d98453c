package console

import (
	"net/url"

	"github.com/keepmq/keepmq/internal/telemetry/dashboard"
)

// panelOptions are the fields of a panelForm that only some kinds have.
type panelOptions struct {
	Step, PerStep, Sort, Range string
	Compare, AllResets, Track  bool

	Sends    bool // the control sends a command, and sets no desired state
	Interval string
	Control  dashboard.PanelControl
}

func optionsOfPanel(p dashboard.Panel) panelOptions {
	o := panelOptions{Step: p.Step, PerStep: p.PerStep, Sort: p.Sort, Range: p.Range, Compare: p.Compare, AllResets: p.AllResets, Track: p.Track}
	if p.Control != nil {
		o.Control, o.Sends = *p.Control, p.Control.Command != ""
	}
	if o.Control.Interval != 0 {
		o.Interval = numberText(&o.Control.Interval)
	}
	return o
}

func readPanelOptions(values url.Values) panelOptions {
	field := func(name string) string { return rowField(values, name, 0) }
	return panelOptions{
		Step: field("step"), PerStep: field("per_step"), Sort: field("sort"), Range: field("own_range"),
		Compare: values.Has("compare"), AllResets: values.Has("all_resets"), Track: values.Has("track"),
		Sends: field("acts") == "command", Interval: field("interval"),
		Control: dashboard.PanelControl{
			Key: field("key"), Command: field("command"), Payload: field("payload"),
			On: field("on"), Off: field("off"), Confirm: values.Has("confirm"),
		},
	}
}

// apply gives a panel the options that its kind has.
func (o panelOptions) apply(p *dashboard.Panel) error {
	switch p.Kind {
	case dashboard.KindSeries:
		p.Step, p.PerStep = o.Step, o.PerStep
	case dashboard.KindConsumption:
		p.Step, p.Range, p.Compare, p.AllResets = o.Step, o.Range, o.Compare, o.AllResets
	case dashboard.KindBar, dashboard.KindTable:
		p.Sort = o.Sort
	case dashboard.KindMap:
		p.Track = o.Track
	}
	if !p.IsControl() {
		return nil
	}
	p.Control = &o.Control
	if o.Sends {
		p.Control.Key = ""
	} else {
		p.Control.Command, p.Control.Payload = "", ""
	}
	interval, err := optionalNumber("the interval", o.Interval)
	if interval != nil && p.Kind == dashboard.KindSlider {
		p.Control.Interval = *interval
	}
	return err
}

// OptionLists returns the lists to choose from that the form's kind has.
func (f panelForm) OptionLists() []input {
	o := f.Options
	step := input{Name: "step", Label: "Step", Value: o.Step, Choices: []choice{
		{"", "Automatic"}, {dashboard.Hour, "Hour"}, {dashboard.Day, "Day"}, {dashboard.Week, "Week"}, {dashboard.Month, "Month"},
	}}
	switch f.Kind {
	case dashboard.KindSeries:
		choices := []choice{{"", "Average"}, {dashboard.Min, "Lowest"}, {dashboard.Max, "Highest"}, {dashboard.Sum, "Sum"}}
		return []input{step, {Name: "per_step", Label: "Of each step", Value: o.PerStep, Choices: choices}}
	case dashboard.KindConsumption:
		choices := append([]choice{{"", "The dashboard's"}}, rangeChoices()...)
		return []input{step, {Name: "own_range", Label: "Period", Value: o.Range, Choices: choices}}
	case dashboard.KindBar, dashboard.KindTable:
		choices := []choice{{"", "By name"}, {dashboard.Descending, "Highest first"}, {dashboard.Ascending, "Lowest first"}}
		return []input{{Name: "sort", Label: "Order", Value: o.Sort, Choices: choices}}
	}
	return nil
}

// IsControl reports whether the form's kind acts on devices.
func (f panelForm) IsControl() bool { return dashboard.Panel{Kind: f.Kind}.IsControl() }
