package cli

import (
	"context"
	"encoding/json"
	"fmt"
	"iter"
	"maps"
	"net/http"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/safetext"
	"github.com/keepmq/keepmq/internal/telemetry/history"
	"github.com/keepmq/keepmq/internal/telemetry/reading"
	"github.com/keepmq/keepmq/internal/telemetry/readingfile"
)

// batchBytes keeps a batch below the API's limit on its size.
const batchBytes = 1_000_000

// sendReadings imports a file under one audit record, and reports the outcome.
func (e *env) sendReadings(ctx context.Context, r *remote, name string, file *readingfile.File, x importFlags) error {
	var started client.StartedImport
	if file.Readings > 0 {
		var err error
		if started, err = r.api().StartImport(ctx, r.org, importScope(name, file, x.replace)); err != nil {
			return err
		}
	}
	progress, clearBar := e.showProgress(ctx, "Importing")
	report, err := file.Send(func(rows []reading.Row) ([]reading.Outcome, error) {
		return sendBatches(rows, file.Values(), func(batch client.ImportBatch) (client.ImportOutcomes, error) {
			return r.api().ImportBatch(ctx, r.org, started.ID, batch)
		})
	}, progress)
	clearBar()
	e.noteReport(report)
	if err != nil {
		message, advice := e.explain(err)
		if advice != "" {
			advice += "; then "
		}
		return hint(advice+"run the import again; it skips readings that are already stored",
			"stopped after %d of %d readings: %s", report.Readings.Stored+report.Readings.AlreadyThere, file.Readings, message)
	}
	if report.Readings.Stored > 0 {
		e.noteRetention(ctx, r, file.First)
	}
	if err := e.result(report, func() error { return e.printReport(report) }); err != nil {
		return err
	}
	for _, s := range report.Skipped {
		if s.Reason == string(reading.NoChannel) || s.Reason == string(reading.OverQuota) {
			return hint("make room, then run the import again; it skips readings that are already stored", "the history has no room for all readings")
		}
	}
	if n := report.LeftOut(); n > 0 && !x.skip {
		return hint("the rest is imported; follow the advice above, or give --skip to accept this", "the import has left out %d of the file's values", n)
	}
	return nil
}

// noteRetention warns if the first reading of an import is older than single readings are kept.
func (e *env) noteRetention(ctx context.Context, r *remote, first time.Time) {
	keep, err := r.api().GetRecording(ctx, r.org)
	if err != nil {
		return // not everybody who may import may read this
	}
	isTooShort := func(days *int64) bool { return first.Before(time.Now().AddDate(0, 0, -int(valueOf(days)))) }
	if !isTooShort(keep.RawDays) {
		return
	}
	flags := "--raw-days N"
	if isTooShort(keep.MinuteDays) {
		flags += " --minute-days N"
	}
	if isTooShort(keep.HourDays) {
		flags += " --hour-days N"
	}
	if isTooShort(keep.DayDays) {
		flags += " --day-days N"
	}
	e.note("Within an hour of an import, numbers older than %d days become aggregates. To keep them: keepmq history set %s",
		valueOf(keep.RawDays), flags)
}

// importScope describes a file for its audit record. The record names the devices if they fit into a request.
func importScope(name string, file *readingfile.File, replace bool) client.ImportScope {
	scope := client.ImportScope{Readings: file.Readings, First: file.First, Last: file.Last, OnConflict: string(history.KeepStored)}
	takeIf(replace, &scope.OnConflict, string(history.ReplaceValue))
	if name != "-" {
		scope.File = safetext.Line(filepath.Base(name), 200)
	}
	devices := file.Devices()
	if list, err := json.Marshal(devices); err == nil && len(list) <= importBytes && len(devices) <= previewDevices {
		scope.Devices = devices
	}
	return scope
}

// sendBatches sends rows in as many requests as they need, and returns their outcomes so far.
func sendBatches(rows []reading.Row, values string, send func(client.ImportBatch) (client.ImportOutcomes, error)) ([]reading.Outcome, error) {
	outcomes := make([]reading.Outcome, 0, len(rows))
	for len(outcomes) < len(rows) {
		text, count := reading.FormatBatch(rows[len(outcomes):], batchBytes)
		answer, err := send(client.ImportBatch{Csv: text, ValuesAs: values})
		if err != nil {
			return outcomes, err
		}
		end := len(outcomes) + count
		for _, run := range answer.Outcomes {
			for range min(int(run.Count), end-len(outcomes)) {
				outcomes = append(outcomes, reading.Outcome(run.Outcome))
			}
		}
		if len(outcomes) < end {
			return outcomes, fmt.Errorf("the server's answer leaves out %d readings", end-len(outcomes))
		}
	}
	return outcomes, nil
}

// noteReport says what was skipped, renamed or interpreted.
func (e *env) noteReport(report readingfile.Report) {
	for _, n := range report.Notes {
		e.note("%s", n)
	}
	for _, s := range report.Skipped {
		e.note("%s", s)
	}
}

func (e *env) printReport(report readingfile.Report) error {
	noun := "readings"
	if report.Readings.Stored == 1 {
		noun = "reading"
	}
	if n := report.Readings.Replaced; n > 0 {
		noun += fmt.Sprintf(", of which %d replaced another value", n)
	}
	if err := e.done("Imported %d %s.", report.Readings.Stored, noun); err != nil {
		return err
	}
	line := func(name string, c readingfile.Counts) []string {
		cells := []string{name}
		for _, n := range []int64{c.Total, c.Stored, c.AlreadyThere, c.Skipped} {
			cells = append(cells, strconv.FormatInt(n, 10))
		}
		return cells
	}
	return e.table([]string{"", "IN THE FILE", "STORED", "ALREADY THERE", "SKIPPED"}, [][]string{line("Rows", report.Rows), line("Readings", report.Readings)})
}

// An importPreview is the result of history import --dry-run.
type importPreview struct {
	Readings int64                 `json:"readings"`
	Differ   int64                 `json:"differ"` // readings that already have a different value at that time
	First    time.Time             `json:"first,omitzero"`
	Last     time.Time             `json:"last,omitzero"`
	Channels map[string][]string   `json:"channels"`
	Skipped  []readingfile.Skipped `json:"skipped"`
	Notes    []readingfile.Note    `json:"notes"`
}

// previewReadings says what an import would send.
func (e *env) previewReadings(ctx context.Context, r *remote, file *readingfile.File, replace bool) error {
	progress, clearBar := e.showProgress(ctx, "Reading")
	var differ int64
	report, err := file.Send(func(rows []reading.Row) ([]reading.Outcome, error) {
		outcomes, err := sendBatches(rows, file.Values(), func(batch client.ImportBatch) (client.ImportOutcomes, error) {
			return r.api().CompareBatch(ctx, r.org, batch)
		})
		for i := range outcomes {
			if outcomes[i] == reading.Differs {
				differ++
				takeIf(replace, &outcomes[i], reading.Replaced)
			}
		}
		return outcomes, err
	}, progress)
	clearBar()
	if err != nil {
		return err
	}
	e.noteReport(report)
	if file.Readings > 0 {
		e.noteRetention(ctx, r, file.First)
	}
	p := importPreview{file.Readings, differ, file.First.UTC(), file.Last.UTC(), file.Channels(), report.Skipped, report.Notes}
	return e.result(p, func() error {
		if p.Readings == 0 {
			return e.done("Nothing was imported. The file has no readings to send.")
		}
		if err := e.done("Nothing was imported. The file has %d readings from %s to %s.", p.Readings, day(p.First), day(p.Last)); err != nil {
			return err
		}
		if differ > 0 {
			e.note("Readings whose times have another value in the history: %d.", differ)
		}
		var rows [][]string
		for _, device := range slices.Sorted(maps.Keys(p.Channels)) {
			for _, channel := range p.Channels[device] {
				rows = append(rows, []string{device, channel})
			}
		}
		return e.table([]string{"DEVICE", "CHANNEL"}, rows)
	})
}

const (
	// previewDevices is how many devices the API takes in one request.
	previewDevices = 500
	// importBytes keeps a request below the API's limit on its size.
	importBytes = 60_000
	// maxJSONGrowth is how many bytes JSON needs at most for one byte of text, as in \u003c.
	maxJSONGrowth = 6
)

// checkCapacity stops an import before it stores anything if a device is unknown, or if a device or the organisation
// would exceed its limit on channels. It returns the information that the device types declare about the channels.
func checkCapacity(ctx context.Context, r *remote, file *readingfile.File) (stated []readingfile.Statement, _ error) {
	const remedy = "nothing was imported; remove channels from the file, or make room with keepmq history delete"
	var total int64
	added := map[string]int64{} // by the device's full name
	for plan := range importPlans(file.Channels()) {
		preview, err := r.api().PreviewImport(ctx, r.org, plan)
		if hasStatus(err, http.StatusNotFound) && reasonOf(err) != errs.UnknownOrg {
			advice := "nothing was imported; create the device, or name another with --rename OLD=NEW"
			if !file.NamesDevices() {
				advice += " or --device"
			}
			return nil, hint(advice, "%w", err)
		}
		if err != nil {
			return nil, err
		}
		for _, x := range preview.Stated {
			s := readingfile.Statement{Device: x.Device, Channel: x.Channel, Kind: reading.Kind(x.Kind), Converted: x.Converted, Unit: x.Unit}
			s.Instead = x.Instead
			for _, e := range x.EarlierUnits {
				s.Earlier = append(s.Earlier, readingfile.EarlierUnit{Before: e.Before.UnixMilli(), Unit: e.Unit})
			}
			stated = append(stated, s)
		}
		for _, d := range preview.Devices {
			added[d.Device] += d.New
			total += d.New
			if added[d.Device] > d.Available {
				return nil, hint(remedy, "the file has too many new channels for %s: a device may have %d, and this one has room for %d more",
					d.Device, preview.DeviceLimit, d.Available)
			}
		}
		if total > preview.Available {
			return nil, hint(remedy, "the file has too many new channels: the limit org.history_channels is %d, and the organisation has room for %d more",
				preview.Limit, preview.Available)
		}
	}
	return stated, nil
}

// importPlans lists each device's channels once, in parts that fit into a request.
func importPlans(all map[string][]string) iter.Seq[client.ImportPlan] {
	return func(yield func(client.ImportPlan) bool) {
		var parts []client.ImportChannels
		size := 0
		for _, device := range slices.Sorted(maps.Keys(all)) {
			for i, channel := range all[device] {
				if size > importBytes || len(parts) == previewDevices {
					if !yield(client.ImportPlan{Devices: parts}) {
						return
					}
					parts, size = nil, 0
				}
				if i == 0 || len(parts) == 0 {
					parts = append(parts, client.ImportChannels{Device: device})
					size += len(`{"device":"","channels":[]},`) + maxJSONGrowth*len(device)
				}
				last := &parts[len(parts)-1]
				last.Channels = append(last.Channels, channel)
				size += len(`"",`) + maxJSONGrowth*len(channel)
			}
		}
		if len(parts) > 0 {
			yield(client.ImportPlan{Devices: parts})
		}
	}
}
