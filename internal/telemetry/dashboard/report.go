package dashboard

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/keepmq/keepmq/internal/base/csvsheet"
	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

const (
	maxFigures     = 12      // of one panel in a report's summary
	maxReportBytes = 7 << 20 // of its files; encoded, they fit the 10 MB that most mail servers accept
)

// A ReportRequest asks for a dashboard's figures of the last whole day, week or month.
type ReportRequest struct {
	Dashboard    string    // its ID
	Unit         string    // Day, Week or Month
	Before       time.Time // its zone counts unless the dashboard has one
	Where        string    // a condition that all its devices must meet
	DecimalComma bool
}

// A Report is a dashboard's figures for a period.
type Report struct {
	Name   string
	Period Period
	Parts  []ReportPart
}

// A ReportPart is one panel of a Report.
type ReportPart struct {
	Title   string
	Figures []Figure
	Notes   []string // about anything that is estimated or left out
	CSV     []byte   // nil if a note says why there is none
}

// A Figure is one line of a summary.
type Figure struct{ Name, Value string }

// Report reads the panels that have readings of devices which a may see. It is an error if there are none.
func (s *Service) Report(ctx context.Context, a iam.Actor, org auth.OrgID, q ReportRequest) (Report, error) {
	c, err := s.caller(ctx, a, org)
	if err != nil {
		return Report{}, err
	}
	c.where = q.Where
	d, err := s.stored(ctx, c, q.Dashboard)
	if err != nil {
		return Report{}, err
	}
	zone, err := d.Definition.Location(q.Before.Location().String())
	if err != nil {
		return Report{}, err
	}
	panels, _, err := c.ownPanels(ctx, d.Definition.ReportPanels())
	if err != nil {
		return Report{}, err
	}
	if len(panels) == 0 {
		return Report{}, errs.E(errs.Conflict, "the dashboard has no readings of devices that the recipient may see")
	}
	v, err := s.view(ctx, c, Dashboard{}, "")
	if err != nil {
		return Report{}, err
	}
	panels, err = v.separateTexts(ctx, panels)
	if err != nil {
		return Report{}, err
	}
	report := Report{Name: d.Definition.Name, Period: Range{unit: q.Unit, past: true}.At(q.Before.In(zone))}
	room := maxReportBytes
	for _, p := range panels {
		if (p.Step == Week || p.Step == Month) && p.Step != q.Unit { // such steps would reach beyond the period
			p.Step = Day
		}
		part, err := v.reportPart(ctx, p, report.Period, csvsheet.Format{DecimalComma: q.DecimalComma, Zone: zone})
		if err != nil {
			return Report{}, err
		}
		if len(part.CSV) > room {
			part.CSV = nil
			part.Notes = append(part.Notes, "its file is too large for this e-mail; download it from the dashboard")
		}
		room -= len(part.CSV)
		report.Parts = append(report.Parts, part)
	}
	return report, nil
}

// ReportPanels returns the panels as a report has them. Those with latest values become series, since a report is about the past.
// Those without readings are left out, and a dashboard for one device of a type covers them all.
func (d Definition) ReportPanels() (all []Panel) {
	for _, p := range d.Panels {
		if !p.NeedsChannel() && p.Kind != KindTable {
			continue
		}
		if p.Kind != KindConsumption && p.Kind != KindTimeline {
			p.Kind = KindSeries
		}
		p.Range, p.Sort = "", ""
		p.Sources = slices.DeleteFunc(slices.Clone(p.Sources), func(s PanelSource) bool { return s.Channel == "" })
		for i, source := range p.Sources {
			if !source.namesDevices() {
				p.Sources[i].Type = d.Type
			}
			if source.Ranks() && p.Kind == KindSeries { // it would rank by today's values
				p.Sources[i].Combine, p.Sources[i].Limit = "", 0
			}
		}
		if len(p.Sources) > 0 {
			all = append(all, p)
		}
	}
	return all
}

// separateTexts moves the sources that hold texts out of each series, into a timeline after it.
func (v *View) separateTexts(ctx context.Context, panels []Panel) (all []Panel, _ error) {
	isText := func(l Line) bool { return l.Last != nil && l.Last.Count == 0 }
	for _, p := range panels {
		numbers, texts := p, Panel{Kind: KindTimeline, Title: p.Title}
		numbers.Sources = nil
		for _, source := range p.Sources {
			latest := &Content{Panel: Panel{Kind: KindValue, Sources: []PanelSource{source}}}
			if p.Kind == KindSeries && source.Combine == "" {
				if err := v.newLoader(nil).fill(ctx, latest); err != nil {
					return nil, err
				}
			}
			if 2*len(slices.DeleteFunc(slices.Clone(latest.Lines), isText)) < len(latest.Lines) { // most are texts
				texts.Sources = append(texts.Sources, source)
			} else {
				numbers.Sources = append(numbers.Sources, source)
			}
		}
		all = append(all, numbers, texts)
	}
	return slices.DeleteFunc(all, func(p Panel) bool { return len(p.Sources) == 0 }), nil
}

func (v *View) reportPart(ctx context.Context, p Panel, period Period, format csvsheet.Format) (ReportPart, error) {
	part := ReportPart{Title: cmp.Or(p.Title, p.Sources[0].Channel)}
	l, c := v.newLoader(&period), &Content{Panel: p}
	l.download = true
	if err := l.fill(ctx, c); err != nil {
		return part, err
	}
	var file bytes.Buffer
	w := csvsheet.NewWriter(&file, format)
	if err := c.writeSheet(w); err != nil {
		return part, err
	}
	if err := w.Flush(); err != nil {
		return part, err
	}
	if err := c.dropGuesses(ctx); err != nil {
		return part, err
	}
	part.CSV = file.Bytes()
	part.Figures, part.Notes = c.figures(numberFormat(format.DecimalComma)), slices.Concat(c.Notes, c.PastNotes)
	if more := len(part.Figures) - maxFigures; more > 0 {
		part.Figures = part.Figures[:maxFigures]
		part.Notes = append(part.Notes, fmt.Sprintf("the file has %d more", more))
	}
	return part, nil
}

// NameOf returns the present name of a dashboard. It checks no permission.
func (s *Service) NameOf(ctx context.Context, org auth.OrgID, id string) (string, error) {
	name, err := store.Value[string](ctx, s.DB, `SELECT name FROM dashboard WHERE org = $1 AND id = $2`, org, id)
	return name, store.NoRow(err, noDashboard(id))
}

// SharedNamed selects the shared dashboards of the organisation $1 that have the name $2.
const SharedNamed = `SELECT 1 FROM dashboard WHERE org = $1 AND name = $2 AND person IS NULL`
