package transfer

import (
	"bytes"
	"context"
	"encoding/csv"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/internal/telemetry/history"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

// This file imports the aggregates of expired readings, and reads the retention of exports up to release 0.19.

// eachAggregate calls fn with each aggregate. A channel's finer ones come first.
func (a *Archive) eachAggregate(fn func(tsdb.StoredAggregate) error) error {
	var keep tsdb.Retention
	err := a.each("recording", func(line object) error {
		keep = retentionOf(line)
		return nil
	})
	if err != nil {
		return err
	}
	former := formerAggregates{keep: history.Effective(keep), created: a.Manifest.Created, fn: fn}
	number := 1
	err = a.eachRecord(aggregatesFile, func(cells []string) error {
		number++
		x, err := history.ParseAggregate(cells)
		if err != nil {
			return fmt.Errorf("%s: row %d: %w", aggregatesFile, number, err)
		}
		if x.Length == 0 {
			return former.add(x)
		}
		return fn(x)
	})
	if err != nil {
		return err
	}
	return former.endChannel()
}

// formerAggregates completes the aggregates of an export up to release 0.19. Its rows are in the order of time, and say neither
// how long their periods are, nor when their first and last readings were.
//
// A row is the coarsest period that the export's retention keeps at its age, that starts at its time, and that ends before the
// next row. Its first and last reading are put at the ends of that period. So counts, sums and a counter's increase stay exact.
type formerAggregates struct {
	keep    tsdb.Retention
	created time.Time
	fn      func(tsdb.StoredAggregate) error

	last   *tsdb.StoredAggregate  // it waits for the next row
	coarse []tsdb.StoredAggregate // the channel's hours and days, which wait for its minutes
}

func (f *formerAggregates) add(x tsdb.StoredAggregate) error {
	var err error
	if f.last != nil && f.last.Name == x.Name {
		err = f.completeLast(x.Point.Time)
	} else {
		err = f.endChannel()
	}
	f.last = &x
	return err
}

// completeLast gives the waiting row a period that ends by some time.
func (f *formerAggregates) completeLast(end int64) error {
	x, start := *f.last, f.last.Point.Time
	fits := func(period time.Duration, finerDays int64) bool {
		expired := f.created.Truncate(24*time.Hour).AddDate(0, 0, -int(finerDays)).UnixMilli()
		return start%period.Milliseconds() == 0 && start+period.Milliseconds() <= min(end, expired)
	}
	period := time.Minute
	if fits(24*time.Hour, f.keep.Hours) {
		period = 24 * time.Hour
	} else if fits(time.Hour, f.keep.Minutes) {
		period = time.Hour
	}
	x.Length = period.Milliseconds()
	if t := x.Point.Trace; t != nil {
		t.FirstAt, t.LastAt = start, start
		if t.Count > 1 {
			t.LastAt = start + x.Length - 1
		}
	}
	if err := x.Check(); err != nil {
		return fmt.Errorf("%s: the row of %s: %w", aggregatesFile, x.Point.At().Format(time.RFC3339), err)
	}
	if period == time.Minute {
		return f.fn(x)
	}
	f.coarse = append(f.coarse, x)
	return nil
}

func (f *formerAggregates) endChannel() error {
	if f.last == nil {
		return nil
	}
	if err := f.completeLast(tsdb.NoTime); err != nil {
		return err
	}
	slices.SortStableFunc(f.coarse, func(a, b tsdb.StoredAggregate) int { return int(a.Length - b.Length) })
	for _, x := range f.coarse {
		if err := f.fn(x); err != nil {
			return err
		}
	}
	f.last, f.coarse = nil, f.coarse[:0]
	return nil
}

// importAggregates sends all aggregates under one audit record. The server skips those that it has.
func (im *importer) importAggregates(ctx context.Context) error {
	if im.archive.aggregates.count == 0 {
		return nil
	}
	id, err := im.startImport(ctx, "aggregates", aggregatesFile, im.archive.aggregates)
	if id == "" {
		return err
	}
	send := func(rows [][]string) error {
		var text strings.Builder
		if err := csv.NewWriter(&text).WriteAll(rows); err != nil {
			return err
		}
		return im.Call(ctx, http.MethodPost, "/import/readings/"+id+"/aggregates", client.AggregateBatch{Csv: text.String()}, nil)
	}
	batch := deviceBatch[[]string]{im: im, what: "aggregates", most: tsdb.AggregatesAtOnce, send: send}
	err = im.archive.eachAggregate(func(x tsdb.StoredAggregate) error {
		x.Name.Source, x.Name.Channel = im.mask(x.Name.Source), im.mask(x.Name.Channel)
		row := history.AggregateRow(x)
		return batch.add(x.Name.Source, row)
	})
	if err != nil {
		return err
	}
	return batch.flush()
}

// mask replaces the e-mail addresses in a text, if the import anonymises.
func (im *importer) mask(text string) string {
	if im.masker == nil {
		return text
	}
	return im.masker.text(text)
}

// A deviceBatch collects items for one request. If the server refuses those of one device, the others are still imported.
type deviceBatch[T any] struct {
	im   *importer
	what string // for the report
	most int
	send func([]T) error

	items   []T
	devices []string // of each item
	bytes   int
}

func (b *deviceBatch[T]) add(device string, item T) error {
	encoded, err := json.Marshal(item) // which is at least as long as the item is in a request
	if err != nil {
		return err
	}
	size := len(encoded) + 2*bytes.Count(encoded, []byte(`\"`)) + 1 // CSV doubles a quote
	if len(b.items) == b.most || b.bytes+size > batchBytes {
		if err := b.flush(); err != nil {
			return err
		}
	}
	b.items, b.devices = append(b.items, item), append(b.devices, device)
	b.bytes += size
	return nil
}

func (b *deviceBatch[T]) flush() error {
	items, devices := b.items, b.devices
	b.items, b.devices, b.bytes = nil, nil, 0
	if len(items) == 0 {
		return nil
	}
	return b.sendSome(items, devices)
}

func (b *deviceBatch[T]) sendSome(items []T, devices []string) error {
	err := b.send(items)
	if err == nil {
		b.im.count(b.what, len(items))
		return nil
	}
	isOther := func(device string) bool { return device != devices[0] }
	if !isRefusal(err) || !slices.ContainsFunc(devices, isOther) {
		return b.im.Refused(b.what, fmt.Sprintf("%d of %s", len(items), devices[0]), err)
	}
	for len(items) > 0 {
		n := slices.IndexFunc(devices, isOther)
		if n < 0 {
			n = len(items)
		}
		if err := b.sendSome(items[:n], devices[:n]); err != nil {
			return err
		}
		items, devices = items[n:], devices[n:]
	}
	return nil
}

// retentionOf returns the retention in a line of the part recording.
func retentionOf(line object) tsdb.Retention {
	var days struct {
		Raw     int64 `json:"raw_days"`
		Minutes int64 `json:"minute_days"`
		Hours   int64 `json:"hour_days"`
		Days    int64 `json:"day_days"`
	}
	if line.Decode(&days) != nil {
		return tsdb.Retention{} // nothing is known to be chosen
	}
	return tsdb.Retention(days)
}

// withChosenRetention removes the former defaults from a line of the part recording, unless the export's audit log shows that
// the owner chose them.
func (a *Archive) withChosenRetention(line object) object {
	former := a.formerChoices()
	keep := history.Effective(former.Chosen(retentionOf(line)))
	return line.With("raw_days", keep.Raw).With("minute_days", keep.Minutes).With("hour_days", keep.Hours).With("day_days", keep.Days)
}

// formerChoices reads the export's audit log. One that is missing or damaged proves no choice.
func (a *Archive) formerChoices() (former history.FormerChoices) {
	for _, r := range a.auditRecords(history.UpdateAction) {
		former.Add(r.Detail)
	}
	return former
}
