package dashboard

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/telemetry/alarm"
	"github.com/keepmq/keepmq/internal/telemetry/figure"
	"github.com/keepmq/keepmq/internal/telemetry/history"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

// maxQueries bounds the queries for past readings in one Load.
const maxQueries = 2000

// Content is what a panel shows. Which fields are set depends on its kind.
type Content struct {
	Panel
	Notes     []string // what is missing or left out, and why
	PastNotes []string // likewise, about the period; Latest has none
	Lines     []Line
	Columns   []string // of Rows
	Rows      []Row
	Alarms    []alarm.Detail
	Names     map[string]string // of its devices by TYPE:ID, as far as they have one

	Consumption *Consumption // nil after Latest
	// Contradicted names a channel whose readings do not fit its kind, if there is one. A note says how.
	Contradicted tsdb.Name

	fullNames map[string]string // of the single devices that its sources name
	unitNotes unitNotes         // the changes of unit that its notes name
	cutNotes  []string          // the Notes which say that there is no room for all devices
}

// FullName returns TYPE:ID for a device that one of the panel's sources names, and else the name as it is.
func (c Content) FullName(device string) string { return cmp.Or(c.fullNames[device], device) }

func (c *Content) note(format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	if !slices.Contains(c.Notes, text) {
		c.Notes = append(c.Notes, text)
	}
}

// noteCut notes that the panel has no room for all of its devices.
func (c *Content) noteCut(format string, args ...any) {
	c.note(format, args...)
	c.cutNotes = append(c.cutNotes, fmt.Sprintf(format, args...))
}

func (c *Content) notePast(format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	if !slices.Contains(c.PastNotes, text) {
		c.PastNotes = append(c.PastNotes, text)
	}
}

// A loader reads the panels of a View once.
type loader struct {
	*View
	period    *Period // nil: only the latest values
	latest    map[history.Channel]*tsdb.Point
	fleets    map[PanelSource]*fleetChannel
	exchanges map[string]map[string][]figure.Exchange // by channel and source
	changes   map[string]history.UnitChanges          // by channel
	plotUntil time.Time                               // see plotTime
	queries   int
	download  bool // there is room for MaxDevices lines, and timelines keep their exact times
	report    bool // consumption keeps the total of every device
}

// Load reads every panel for a period.
func (v *View) Load(ctx context.Context, p Period) ([]Content, error) {
	if err := p.check(); err != nil {
		return nil, err
	}
	return v.load(ctx, &p)
}

// Latest is Load without past readings, and so costs little enough to repeat every second or two.
func (v *View) Latest(ctx context.Context) ([]Content, error) { return v.load(ctx, nil) }

// Warnings lists the problems that the panels of a definition currently have, such as a misspelt channel.
func (s *Service) Warnings(ctx context.Context, a iam.Actor, org auth.OrgID, definition Definition) ([]string, error) {
	v, err := s.Preview(ctx, a, org, definition, "")
	if err != nil {
		return nil, err
	}
	panels, err := v.Latest(ctx)
	var warnings []string
	for i, p := range panels {
		for _, note := range p.Notes {
			warnings = append(warnings, fmt.Sprintf("panel %d: %s", i+1, note))
		}
	}
	return warnings, err
}

func (v *View) newLoader(p *Period) *loader {
	l := &loader{View: v, period: p, latest: map[history.Channel]*tsdb.Point{}, fleets: map[PanelSource]*fleetChannel{}}
	l.exchanges = map[string]map[string][]figure.Exchange{}
	l.changes = map[string]history.UnitChanges{}
	l.plotUntil = time.Now().Add(plotTime)
	return l
}

// until returns the end of the period or, if that is still to come, the present time.
func (l *loader) until() int64 { return min(l.period.To.UnixMilli(), l.s.Now().UnixMilli()) }

func (v *View) load(ctx context.Context, p *Period) ([]Content, error) {
	l := v.newLoader(p)
	all := make([]Content, len(v.Definition.Panels))
	for i, panel := range v.Definition.Panels {
		all[i].Panel = panel
		err := l.fill(ctx, &all[i])
		if errs.CodeOf(err) == errs.Invalid { // such as an ambiguous device; the other panels still work
			all[i].note("%s", errs.Message(err))
		} else if err != nil {
			return nil, err
		}
		if err := l.showNames(ctx, &all[i]); err != nil {
			return nil, err
		}
	}
	return all, nil
}

func (l *loader) fill(ctx context.Context, c *Content) error {
	switch c.Kind {
	case KindText:
		return nil
	case KindAlarms:
		return l.fillAlarms(ctx, c)
	case KindCommands:
		return l.fillCommands(ctx, c)
	case KindSwitch, KindSlider, KindButton:
		return l.fillControls(ctx, c)
	case KindConsumption:
		return l.fillConsumption(ctx, c)
	case KindTable, KindMap:
		return l.fillRows(ctx, c)
	}
	return l.fillLines(ctx, c)
}

// sources returns the devices of a panel's source, and notes if there are none or too many.
func (l *loader) sources(ctx context.Context, c *Content, source PanelSource) ([]history.Source, error) {
	found, err := l.firstSources(ctx, c, source)
	if len(found) > MaxDevices {
		c.noteCut("this covers only the first %d devices; narrow them with a condition, or show their total or the highest", MaxDevices)
		return found[:MaxDevices], nil
	}
	return found, err
}

// firstSources returns up to MaxDevices+1 of a source's devices, and adds a note if there are none.
func (l *loader) firstSources(ctx context.Context, c *Content, source PanelSource) ([]history.Source, error) {
	found, err := l.Select(ctx, source, MaxDevices+1)
	switch {
	case err != nil:
		return nil, err
	case len(found) == 0 && source.Device != "":
		c.note("there is no device %s", source.Device)
	case len(found) == 1 && found[0].Deleted:
		c.note("the device %s has been deleted", source.Device)
	case len(found) == 0:
		c.note("there are no devices%s", source.scope())
	case source.Device != "":
		if c.fullNames == nil {
			c.fullNames = map[string]string{}
		}
		c.fullNames[source.Device] = found[0].Name
	}
	return found, nil
}

// scope says which devices s stands for, as in " of type fridge".
func (s PanelSource) scope() string {
	var words strings.Builder
	if s.Type != "" {
		words.WriteString(" of type " + s.Type)
	}
	if s.Group != "" {
		words.WriteString(" in group " + s.Group)
	}
	if s.Where != "" {
		words.WriteString(" that meet the condition")
	}
	return words.String()
}

// last returns the latest reading of a channel, or nil.
func (l *loader) last(ctx context.Context, c history.Channel) (*tsdb.Point, error) {
	if p, ok := l.latest[c]; ok {
		return p, nil
	}
	p, err := c.Last(ctx)
	if err != nil {
		return nil, err
	}
	if p == nil { // it has expired, as happens to a setpoint that nobody changes
		kept, err := c.Aggregate(ctx, never, never, tsdb.Grid{Step: 1, Before: 1})
		if err != nil {
			return nil, err
		}
		if len(kept) > 0 {
			p = &kept[0]
		}
	}
	l.latest[c] = p
	return p, nil
}

// mayQuery counts queries for past readings, and notes when there were too many.
func (l *loader) mayQuery(c *Content, channels int) bool {
	l.queries += channels
	if l.queries > maxQueries {
		c.notePast("a dashboard plots at most %d channels; move this panel to another one", maxQueries)
	}
	return l.queries <= maxQueries
}
