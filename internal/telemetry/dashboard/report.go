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
	"github.com/keepmq/keepmq/internal/iam/devices"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
	"github.com/keepmq/keepmq/internal/telemetry/alarm"
	"github.com/keepmq/keepmq/internal/telemetry/history"
)

const (
	maxFigures     = 12      // of one panel in a report's e-mail
	maxReportBytes = 7 << 20 // of its files; encoded, they fit the 10 MB that most mail servers accept
	// maxSummaryTime is how long after its start a report continues to read single devices.
	maxSummaryTime = 80 * time.Second
)

// A ReportRequest asks for a dashboard's figures of the last whole days, week or month.
type ReportRequest struct {
	Dashboard    string    // its ID
	Unit         string    // Day, Week or Month
	Days         int       // how many, if Unit is Day; 0: one
	Before       time.Time // its zone counts unless the dashboard has one
	Where        string    // a condition that all its devices must meet
	DecimalComma bool
	// HidesAlarms, unless it is nil, selects the devices whose alarms are left out. It gets nil for a topic or a deleted device.
	HidesAlarms func(*devices.Facts) bool
}

func (q ReportRequest) period(zone *time.Location) Period {
	before := q.Before.In(zone)
	return Period{From: startOf(q.Unit, before, -max(q.Days, 1)), To: startOf(q.Unit, before, 0)}
}

// A Report is a dashboard's figures for a period.
type Report struct {
	Name   string
	Period Period
	Parts  []ReportPart
	Alarms ReportPart // those of its devices that stood in the period; it has no CSV
}

// A ReportPart is one panel of a Report, or its alarms.
type ReportPart struct {
	Title   string
	Figures []Figure // the worst first
	Notes   []string // about anything that is estimated or left out
	CSV     []byte   // what the panel shows; nil if a note says why there is none
	Summary []byte   // a CSV file with a row for every device or alarm; nil if there are none
}

// A Figure is one line of a summary.
type Figure struct{ Name, Value string }

// Report reads the panels that have readings of devices which the actor may see. It is an error if there are none.
func (s *Service) Report(ctx context.Context, a iam.Actor, org auth.OrgID, q ReportRequest) (Report, error) {
	deadline := time.Now().Add(s.summaryTime)
	c, err := s.caller(ctx, a, org)
	if err != nil {
		return Report{}, err
	}
	c.limitToCondition(q.Where)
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
	r := &reporter{View: v, period: q.period(zone), deadline: deadline, numbers: numberFormat(q.DecimalComma)}
	r.format = csvsheet.Format{DecimalComma: q.DecimalComma, Zone: zone}
	for i, p := range panels {
		if (p.Step == Week || p.Step == Month) && p.Step != q.Unit { // such steps would reach beyond the period
			panels[i].Step = Day
		}
	}
	parts, alarms, err := r.read(ctx, panels, q.HidesAlarms)
	return Report{Name: d.Definition.Name, Period: r.period, Parts: parts, Alarms: alarms}, err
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
		p.Sort = ""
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

// A reporter reads one report.
type reporter struct {
	*View
	period   Period
	deadline time.Time // for reading single devices
	format   csvsheet.Format
	numbers  formatter
	fleets   []history.Fleet // of all sources so far
}

// A draft is a part of a report before its files are fitted into the e-mail.
type draft struct {
	ReportPart
	summary *panelSummary // of a series or a timeline
	table   reportTable
}

func (r *reporter) read(ctx context.Context, panels []Panel, hidesAlarms func(*devices.Facts) bool) (parts []ReportPart, alarms ReportPart, _ error) {
	limits, err := r.s.Alarms.LimitSet(ctx, r.caller.actor, r.caller.org)
	if err != nil && errs.CodeOf(err) != errs.Denied {
		return nil, alarms, err
	}
	var drafts []*draft
	for _, p := range panels {
		d, err := r.readPanel(ctx, p)
		if err != nil {
			return nil, alarms, err
		}
		drafts = append(drafts, d)
	}
	for _, d := range drafts {
		if err := r.sumUp(ctx, d, limits); err != nil {
			return nil, alarms, err
		}
	}
	ofAlarms, err := r.readAlarms(ctx, hidesAlarms)
	if err != nil {
		return nil, alarms, err
	}
	if err := r.fitFiles(append(drafts, ofAlarms)); err != nil {
		return nil, alarms, err
	}
	for _, d := range drafts {
		parts = append(parts, d.ReportPart)
	}
	return parts, ofAlarms.ReportPart, nil
}

// readPanel reads what a panel shows, and the extremes or the totals of all its devices.
func (r *reporter) readPanel(ctx context.Context, p Panel) (*draft, error) {
	var days string
	if p.Range != "" { // its title may name that range, as in "Today"
		days = " (" + r.days() + ")"
		p.Range = ""
	}
	l, c := r.newLoader(&r.period), &Content{Panel: p}
	l.download, l.report = true, true
	if err := l.fill(ctx, c); err != nil {
		return nil, err
	}
	var file bytes.Buffer
	w := csvsheet.NewWriter(&file, r.format)
	if err := c.writeSheet(w); err != nil {
		return nil, err
	}
	if err := w.Flush(); err != nil {
		return nil, err
	}
	d := &draft{ReportPart: ReportPart{Title: cmp.Or(p.Title, p.Sources[0].Channel), CSV: file.Bytes()}}
	d.Notes = slices.DeleteFunc(slices.Concat(c.Notes, c.PastNotes), func(note string) bool { return slices.Contains(c.cutNotes, note) })
	if len(c.cutNotes) > 0 {
		d.Notes = append(d.Notes, fmt.Sprintf("its file of readings has room for only %d channels; see the summary file for the others", MaxDevices))
	}
	sources, err := l.withFurtherSensors(ctx, &Content{Panel: p})
	if err != nil {
		return nil, err
	}
	p.Sources = sources
	fleets, err := l.fleetsOf(ctx, p)
	if err != nil {
		return nil, err
	}
	r.fleets = append(r.fleets, fleets...)
	switch {
	case c.Consumption != nil:
		d.Figures, d.table = c.Consumption.figures(r.numbers, days), c.Consumption.table(slices.Clone(d.Notes))
		return d, nil
	case c.Contradicted.Channel != "":
		d.Figures = []Figure{{"All devices", "not counted; see the note"}}
	case p.Kind == KindConsumption:
		d.Figures = []Figure{{"All devices", noReadings}}
		return d, nil
	}
	d.summary = &panelSummary{loader: l, panel: p}
	for _, line := range c.Lines {
		if line.combined != nil {
			d.summary.combined = append(d.summary.combined, line)
		}
	}
	return d, d.summary.readExtremes(ctx, fleets, r.deadline)
}

// days names the report's first and last day.
func (r *reporter) days() string {
	const layout = "2 Jan"
	first, last := r.period.From.Format(layout), r.period.To.Add(-time.Second).Format(layout)
	if first == last {
		return first
	}
	return first + " to " + last
}

// fleetsOf returns all devices of each of a panel's sources.
func (l *loader) fleetsOf(ctx context.Context, p Panel) ([]history.Fleet, error) {
	fleets := make([]history.Fleet, len(p.Sources))
	for i, source := range p.Sources {
		found, err := l.Select(ctx, source, MaxDevices+1)
		if err != nil {
			return nil, err
		}
		fleets[i], err = l.fleetOf(ctx, source, found)
		if err != nil {
			return nil, err
		}
	}
	return fleets, nil
}

// sumUp gives a panel its figures for the e-mail, and the table with all of them.
func (r *reporter) sumUp(ctx context.Context, d *draft, limits alarm.LimitSet) error {
	if s := d.summary; s != nil {
		s.rank(limits)
		if err := s.readDetails(ctx, r.deadline); err != nil {
			return err
		}
		d.Figures, d.table = s.mailFigures(r.numbers), s.table()
		for _, note := range s.notes {
			if !slices.Contains(d.Notes, note) {
				d.Notes = append(d.Notes, note)
			}
		}
	}
	if len(d.Figures) > maxFigures {
		d.Figures = d.Figures[:maxFigures]
		d.Notes = append(d.Notes, fmt.Sprintf("the summary file has %d more", d.table.rows-maxFigures))
	}
	return nil
}

// fitFiles writes the summaries, and then keeps as many of the panels' own files as still fit.
// A summary may use an equal share of the room that the shorter summaries have left.
func (r *reporter) fitFiles(drafts []*draft) error {
	room := r.s.reportBytes
	shortestFirst := slices.SortedStableFunc(slices.Values(drafts), func(a, b *draft) int { return a.table.rows - b.table.rows })
	for i, d := range shortestFirst {
		if d.table.rows == 0 {
			continue
		}
		file, cutNote, err := d.table.write(r.format, room/(len(drafts)-i))
		if err != nil {
			return err
		}
		if cutNote != "" {
			d.Notes = append(d.Notes, cutNote)
		}
		d.Summary = file
		room -= len(file)
	}
	for _, d := range drafts {
		if d.CSV != nil && len(d.CSV) > room {
			d.CSV = nil
			d.Notes = append(d.Notes, "its file is too large for this e-mail; download it from the dashboard")
		}
		room -= len(d.CSV)
	}
	return nil
}

// A reportTable is the content of a summary file.
type reportTable struct {
	headings func(*sheet) []string
	rows     int
	row      func(w *sheet, i int) // adds the cells of a row
	notes    []string
}

// write returns the file. It stops once that has about limit bytes, and then ends with a note, which it also returns.
func (t reportTable) write(format csvsheet.Format, limit int) (_ []byte, cutNote string, _ error) {
	var file bytes.Buffer
	w := &sheet{Writer: csvsheet.NewWriter(&file, format), notes: t.notes}
	w.header(t.headings(w)...)
	for i := range t.rows {
		if err := w.Flush(); err != nil {
			return nil, "", err
		}
		if file.Len() > limit {
			cutNote = fmt.Sprintf("the summary file is incomplete: this e-mail has room for only the first %d of its %d rows", i, t.rows)
			w.Text(cutNote)
			w.Text(make([]string, w.columns-1)...)
			w.endRow()
			break
		}
		t.row(w, i)
		w.endRow()
	}
	if err := w.finish(); err != nil {
		return nil, "", err
	}
	err := w.Flush()
	return file.Bytes(), cutNote, err
}

// NameOf returns the present name of a dashboard. It checks no permission.
func (s *Service) NameOf(ctx context.Context, org auth.OrgID, id string) (string, error) {
	name, err := store.Value[string](ctx, s.DB, `SELECT name FROM dashboard WHERE org = $1 AND id = $2`, org, id)
	return name, store.NoRow(err, noDashboard(id))
}

// SharedNamed selects the shared dashboards of the organisation $1 that have the name $2.
const SharedNamed = `SELECT 1 FROM dashboard WHERE org = $1 AND name = $2 AND person IS NULL`
