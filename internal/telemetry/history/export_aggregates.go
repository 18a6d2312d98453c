package history

import (
	"context"
	"encoding/csv"
	"errors"
	"io"
	"strconv"
	"time"

	"github.com/keepmq/keepmq/internal/telemetry/reading"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

// aggregatesAtOnce is how many aggregates an export holds in memory.
const aggregatesAtOnce = 50_000

var aggregateTitles = []string{
	"time", "device", "channel", "count", "average", "minimum", "maximum", "first", "last", "resets", "increase",
}

var errFound = errors.New("found")

// WriteAggregatesCSV writes the aggregates of expired readings, which WriteCSV cannot write, each at its stored
// resolution. A channel's aggregates end at its first reading, or at expiry if that is later.
func (x Export) WriteAggregatesCSV(ctx context.Context, w io.Writer, expiry time.Time) error {
	out := csv.NewWriter(w)
	_ = out.Write(aggregateTitles) // Error reports it
	err := x.read(ctx, func(c Channel, v tsdb.View) error {
		return x.eachAggregate(v, expiry, func(p tsdb.Point) error {
			average := p.Sum / float64(p.Count)
			row := []string{
				exportTime(p), reading.Escape(c.Source), reading.Escape(c.Channel), strconv.FormatInt(p.Count, 10),
				reading.FormatNumber(average, 0), reading.FormatNumber(p.Min, 0), reading.FormatNumber(p.Max, 0),
			}
			return out.Write(append(row, traceCells(p.Trace)...))
		})
	})
	if err != nil {
		return err
	}
	out.Flush()
	return out.Error()
}

// traceCells returns the last four cells of an aggregate's row. What is not known stays empty.
func traceCells(t *tsdb.Trace) []string {
	if t == nil {
		return make([]string, 4)
	}
	first, last := reading.FormatNumber(t.First, 0), reading.FormatNumber(t.Last, 0)
	if t.Unordered {
		return []string{first, last, "", ""}
	}
	return []string{first, last, strconv.FormatInt(t.Resets, 10), reading.FormatNumber(t.Increase(), 0)}
}

func (x Export) eachAggregate(v tsdb.View, expiry time.Time, fn func(tsdb.Point) error) error {
	from, to := x.From.UnixMilli(), x.To.UnixMilli()
	err := v.Readings(from, to, func(points []tsdb.Point) error {
		if len(points) == 0 {
			return nil
		}
		to = max(points[0].At().Truncate(time.Minute).UnixMilli(), expiry.UnixMilli())
		return errFound
	})
	if err != nil && !errors.Is(err, errFound) {
		return err
	}
	// A window of this length has at most aggregatesAtOnce aggregates, so no answer is cut short.
	const window = aggregatesAtOnce * time.Minute
	grid := tsdb.Grid{Step: time.Minute.Milliseconds(), Traced: true}
	for from < to {
		first, err := v.Aggregate(from, to, grid, 1)
		if err != nil || len(first) == 0 {
			return err
		}
		from = max(from, first[0].Time)
		end := min(from+window.Milliseconds(), to)
		points, err := v.Aggregate(from, end, grid, aggregatesAtOnce)
		if err != nil {
			return err
		}
		for _, p := range points {
			if err := fn(p); err != nil {
				return err
			}
		}
		from = end
	}
	return nil
}
