package api

import (
	"context"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/telemetry/dashboard"
	"github.com/keepmq/keepmq/internal/telemetry/history"
	"github.com/keepmq/keepmq/internal/telemetry/reading"
	"github.com/keepmq/keepmq/internal/telemetry/readingfile"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

func (s *server) readingsImportRoutes(r router) {
	end(r, "/orgs/{org}/readings", "import-readings", "Add past readings of a channel", s.importReadings)
	create(r, "/orgs/{org}/readings/imports", "start-import", "Start an import of many readings, with one audit record", s.startImport)
	act(r, importBatches, "import-batch", "Add a batch of readings to an import", s.importBatch)
	act(r, importComparison, "compare-batch", "Find the readings of a batch whose times have other values", s.compareBatch)
	act(r, "/orgs/{org}/readings/preview", "preview-import", "Preview how many channels an import would add", s.previewImport)
	end(r, importAggregates, "import-aggregates", "During an import, add the aggregates of expired readings", s.importAggregates)
	end(r, importUnits, "import-units", "During an import, give readings the units that they had", s.importUnits)
}

// ReadingImport is past readings of one channel. Those that exist already stay as they are, and another value for their time is refused.
type ReadingImport struct {
	Device  string    `json:"device" maxLength:"200"`
	Channel string    `json:"channel,omitempty" maxLength:"200"`
	Times   []int64   `json:"times,omitempty" doc:"Milliseconds since 1970. With none, only the device is checked."`
	Values  []float64 `json:"values,omitempty" doc:"One for each time."`
	Texts   []string  `json:"texts,omitempty" doc:"None, or one for each time. One that is not empty replaces the value."`

	ValuesAs string `json:"values_as,omitempty" enum:"sent,recorded" doc:"Needed for a channel with a scale, an offset or missing values. sent applies those."`
}

func (s *server) importReadings(ctx context.Context, actor iam.Actor, in *inOrgBody[ReadingImport]) error {
	b := in.Body
	if len(b.Values) != len(b.Times) || len(b.Texts) > 0 && len(b.Texts) != len(b.Times) {
		return errs.E(errs.Invalid, "values, and texts if given, must be as many as times")
	}
	rows := make([]reading.Row, len(b.Times))
	for i, t := range b.Times {
		rows[i] = reading.Row{Device: b.Device, Value: reading.Value{Channel: b.Channel, Time: t, Number: b.Values[i]}}
		if len(b.Texts) > 0 {
			rows[i].Text = b.Texts[i]
		}
	}
	rows, _, err := s.History.AsRecorded(ctx, actor, in.org(), b.ValuesAs, rows)
	if err != nil {
		return err
	}
	values := make([]reading.Value, len(rows))
	for i, row := range rows {
		values[i] = row.Value
	}
	return s.History.Import(ctx, actor, in.org(), b.Device, values)
}

const (
	// importBatches is the route of an import's readings, whose body may have maxImportBatch bytes.
	importBatches    = "/orgs/{org}/readings/imports/{id}/batches"
	importComparison = "/orgs/{org}/readings/comparison"
	importAggregates = "/orgs/{org}/import/readings/{id}/aggregates"
	importUnits      = "/orgs/{org}/import/units"
	maxImportBatch   = 1 << 20
)

// ImportScope is what the audit record of an import covers. Its batches must stay within it.
type ImportScope struct {
	File     string    `json:"file,omitempty" maxLength:"255" doc:"A name for the audit record."`
	Devices  []string  `json:"devices,omitempty" maxItems:"500" doc:"IDs, TYPE:ID or topics. None: all that the caller may publish for."`
	Readings int64     `json:"readings" minimum:"1" doc:"How many readings the batches have in all."`
	First    time.Time `json:"first" doc:"The time of the earliest reading."`
	Last     time.Time `json:"last" doc:"The time of the latest reading."`

	OnConflict string `json:"on_conflict,omitempty" enum:"keep,replace" doc:"For a time that has another value. Default: keep, which leaves the reading out."`
}

// StartedImport is an import that takes batches of readings.
type StartedImport struct {
	ID      string    `json:"id"`
	Expires time.Time `json:"expires"`
}

// ImportBatch is a part of an import's readings.
type ImportBatch struct {
	CSV string `json:"csv" minLength:"1" doc:"Up to 25,000 rows of time, device, channel and value, as in an export, without a header. An empty device or channel is that of the row before."`

	ValuesAs string `json:"values_as,omitempty" enum:"sent,recorded" doc:"Needed for channels with a scale, an offset or missing values. sent applies those."`
}

// ImportOutcomes says what became of the readings of a batch.
type ImportOutcomes struct {
	Outcomes []ImportOutcome `json:"outcomes" doc:"In the order of the rows. The counts add up to their number."`
}

// ImportOutcome is what became of successive readings.
type ImportOutcome struct {
	Outcome string `json:"outcome" enum:"stored,already_there,replaced,differs,expired,aggregated,too_old,crowded,no_channel,over_quota,missing" doc:"The first three are kept."`
	Count   int    `json:"count"`
}

func (s *server) startImport(ctx context.Context, actor iam.Actor, in *inOrgBody[ImportScope]) (*body[StartedImport], error) {
	b := in.Body
	scope := history.ImportScope{File: b.File, Sources: b.Devices, Readings: b.Readings, First: b.First, Last: b.Last}
	scope.OnConflict = history.OnConflict(b.OnConflict)
	id, expires, err := s.History.StartImport(ctx, actor, in.org(), scope)
	if err != nil {
		return nil, err
	}
	return &body[StartedImport]{Body: StartedImport{ID: id, Expires: expires.UTC()}}, nil
}

func (s *server) importBatch(ctx context.Context, actor iam.Actor, in *struct {
	InOrg
	ID   string `path:"id" maxLength:"64"`
	Body ImportBatch
}) (*body[ImportOutcomes], error) {
	outcomes, err := s.History.WithRecorded(ctx, actor, in.org(), in.Body.ValuesAs, in.Body.CSV, func(batch string) ([]reading.Outcome, error) {
		return s.History.ImportBatch(ctx, actor, in.org(), in.ID, batch)
	})
	return reply(outcomes, err, outcomesOf)
}

func (s *server) compareBatch(ctx context.Context, actor iam.Actor, in *inOrgBody[ImportBatch]) (*body[ImportOutcomes], error) {
	outcomes, err := s.History.WithRecorded(ctx, actor, in.org(), in.Body.ValuesAs, in.Body.CSV, func(batch string) ([]reading.Outcome, error) {
		return s.History.CompareBatch(ctx, actor, in.org(), batch)
	})
	return reply(outcomes, err, outcomesOf)
}

func outcomesOf(outcomes []reading.Outcome) ImportOutcomes {
	runs := []ImportOutcome{}
	for i, outcome := range outcomes {
		if i == 0 || outcome != outcomes[i-1] {
			runs = append(runs, ImportOutcome{Outcome: string(outcome)})
		}
		runs[len(runs)-1].Count++
	}
	return ImportOutcomes{Outcomes: runs}
}

// AggregateBatch is a part of the aggregates in an organisation's export.
type AggregateBatch struct {
	CSV string `json:"csv" minLength:"1" doc:"Rows of aggregates.csv, without a header. Each counts as one reading of the import."`
}

func (s *server) importAggregates(ctx context.Context, actor iam.Actor, in *struct {
	InOrg
	ID   string `path:"id" maxLength:"64"`
	Body AggregateBatch
}) error {
	if err := s.Exports.MayFill(ctx, actor, in.org()); err != nil {
		return err
	}
	return s.History.ImportAggregates(ctx, actor, in.org(), in.ID, in.Body.CSV)
}

// MovedUnits is a part of the units in an organisation's export.
type MovedUnits struct {
	Units []history.MovedUnit `json:"units" maxItems:"1000"`
}

func (s *server) importUnits(ctx context.Context, actor iam.Actor, in *inOrgBody[MovedUnits]) error {
	if err := s.Exports.MayFill(ctx, actor, in.org()); err != nil {
		return err
	}
	return s.History.ImportUnits(ctx, actor, in.org(), in.Body.Units)
}

// ImportPlan names the channels that an import would write to.
type ImportPlan struct {
	Devices []ImportChannels `json:"devices" maxItems:"500"`
}

// ImportChannels is the part of an ImportPlan for one device.
type ImportChannels struct {
	Device   string   `json:"device" maxLength:"200" doc:"ID or TYPE:ID; in an organisation without devices, a topic."`
	Channels []string `json:"channels" uniqueItems:"true"`
}

// ImportPreview compares an ImportPlan with the limits on channels.
type ImportPreview struct {
	Devices     []DeviceCapacity `json:"devices" doc:"In the order of the request."`
	Available   int              `json:"available" doc:"How many more channels the organisation may have."`
	Limit       int              `json:"limit" doc:"How many channels an organisation may have."`
	DeviceLimit int              `json:"device_limit" doc:"How many channels a device may have."`
	Stated      []StatedChannel  `json:"stated,omitempty" doc:"The channels that have a unit, or a meaning in their device's type."`
}

// StatedChannel is what is known about a channel of an ImportPlan.
type StatedChannel struct {
	Device    string        `json:"device" doc:"As in the request."`
	Channel   string        `json:"channel"`
	Kind      reading.Kind  `json:"kind,omitempty"`
	Converted bool          `json:"converted,omitempty" doc:"The type has a scale, an offset or missing values, so an import needs values_as."`
	Unit      string        `json:"unit,omitempty"`
	Instead   string        `json:"instead,omitempty" doc:"The channel that this title with a unit stands for. The other fields are about that one."`
	Earlier   []EarlierUnit `json:"earlier_units,omitempty" doc:"Oldest first."`
}

// EarlierUnit is the unit of a channel's readings before some time.
type EarlierUnit struct {
	Before time.Time `json:"before"`
	Unit   string    `json:"unit" doc:"Empty if it is not known."`
}

func statedChannel(x readingfile.Statement) StatedChannel {
	out := StatedChannel{Device: x.Device, Channel: x.Channel, Kind: x.Kind, Converted: x.Converted, Unit: x.Unit, Instead: x.Instead}
	for _, e := range x.Earlier {
		out.Earlier = append(out.Earlier, EarlierUnit{time.UnixMilli(e.Before).UTC(), e.Unit})
	}
	return out
}

// DeviceCapacity is the part of an ImportPreview for one device.
type DeviceCapacity struct {
	Device    string `json:"device" doc:"TYPE:ID, or a topic."`
	New       int    `json:"new" doc:"How many of the named channels do not exist yet."`
	Available int    `json:"available" doc:"How many more channels the device may have."`
}

func (s *server) previewImport(ctx context.Context, actor iam.Actor, in *inOrgBody[ImportPlan]) (*body[ImportPreview], error) {
	var wanted []history.SourceChannels
	for _, d := range in.Body.Devices {
		wanted = append(wanted, history.SourceChannels{Source: d.Device, Channels: d.Channels})
	}
	sources, available, err := s.History.Capacity(ctx, actor, in.org(), wanted)
	if err != nil {
		return nil, err
	}
	limit, err := s.History.MaxChannels(ctx, in.org())
	if err != nil {
		return nil, err
	}
	out := ImportPreview{
		Devices:     make([]DeviceCapacity, len(sources)),
		Available:   available,
		Limit:       int(limit),
		DeviceLimit: tsdb.MaxPerSource,
	}
	for i, c := range sources {
		out.Devices[i] = DeviceCapacity{Device: c.Source, New: c.New, Available: c.Available}
		for _, x := range c.Stated {
			out.Stated = append(out.Stated, statedChannel(x))
		}
	}
	return &body[ImportPreview]{Body: out}, nil
}

func (s *server) meterExchangeRoutes(r router) {
	get(r, "/orgs/{org}/meter-exchanges", "list-meter-exchanges", "List the stated exchanges of meters", s.listMeterExchanges)
	create(r, "/orgs/{org}/meter-exchanges", "create-meter-exchange", "State that a meter was exchanged", s.createMeterExchange)
	remove(r, "/orgs/{org}/meter-exchanges/{id}", "delete-meter-exchange", "Delete a stated exchange of a meter", s.deleteMeterExchange)
}

// NewMeterExchange states that the meter behind a channel was replaced, so that consumption panels need not guess.
type NewMeterExchange struct {
	Device     string    `json:"device" doc:"ID or TYPE:ID, or a recorded topic."`
	Channel    string    `json:"channel"`
	Time       time.Time `json:"time" doc:"Within a day of the exchange."`
	OldReading float64   `json:"old_reading" doc:"The last reading of the old meter, as the history records it: after the channel's scale and offset."`
	NewReading float64   `json:"new_reading" doc:"The first reading of the new meter."`
}

// MeterExchange is a stated exchange of a meter.
type MeterExchange struct {
	ID string `json:"id"`
	NewMeterExchange
	Unit string `json:"unit,omitempty" doc:"Of both readings: the one that the channel was recorded in at that time, if it is known."`
}

func meterExchangeOf(x dashboard.MeterExchange) MeterExchange {
	stated := NewMeterExchange{Device: x.Source, Channel: x.Channel, Time: x.Time, OldReading: x.OldReading, NewReading: x.NewReading}
	return MeterExchange{ID: x.ID, NewMeterExchange: stated, Unit: x.Unit}
}

func (s *server) listMeterExchanges(ctx context.Context, actor iam.Actor, in *struct {
	InOrg
	InPage
	Device string `query:"device" maxLength:"512" doc:"Only those of this device or topic."`
}) (*body[list[MeterExchange]], error) {
	all, next, err := s.Dashboards.Exchanges(ctx, actor, in.org(), in.Device, in.page())
	return replyPage(all, next, err, meterExchangeOf)
}

func (s *server) createMeterExchange(ctx context.Context, actor iam.Actor, in *inOrgBody[NewMeterExchange]) (*created[MeterExchange], error) {
	b := in.Body
	stated := dashboard.MeterExchange{Source: b.Device, Channel: b.Channel, Time: b.Time, OldReading: b.OldReading, NewReading: b.NewReading}
	x, err := s.Dashboards.CreateExchange(ctx, actor, in.org(), stated)
	if err != nil {
		return nil, err
	}
	return &created[MeterExchange]{Location: base + "/orgs/" + in.Org + "/meter-exchanges/" + x.ID, Body: meterExchangeOf(x)}, nil
}

func (s *server) deleteMeterExchange(ctx context.Context, actor iam.Actor, in *struct {
	InOrg
	ID string `path:"id" maxLength:"40"`
}) error {
	return s.Dashboards.DeleteExchange(ctx, actor, in.org(), in.ID)
}
