package history

import (
	"context"
	"encoding/csv"
	"io"
	"time"

	"github.com/parquet-go/parquet-go"

	"github.com/keepmq/keepmq/internal/iam/selector"
	"github.com/keepmq/keepmq/internal/telemetry/reading"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

// An Export is the readings of some channels in a period. It is written in constant memory.
type Export struct {
	Channels []Channel
	// Batches, unless nil, takes the place of Channels. It passes them to fn, some at a time.
	Batches  func(fn func([]Channel) error) error
	From, To time.Time
	// WithSparse adds the expired readings that ReadingsWithSparse finds.
	WithSparse bool
}

// InOrder calls fn with all channels by name, n at a time. Each call takes a pass over all names. fn may change its slice.
func (r *Reader) InOrder(ctx context.Context, n int, fn func([]Channel) error) error {
	f, err := r.Fleet(ctx, selector.Selector{})
	if err != nil {
		return err
	}
	var last tsdb.Name
	for {
		some, err := f.First(ctx, n, func(c Channel) bool { return c.Compare(last) > 0 })
		if err != nil || len(some) == 0 {
			return err
		}
		last = some[len(some)-1].Name
		if err := fn(some); err != nil || len(some) < n {
			return err
		}
	}
}

// eachChannel calls fn with each channel.
func (x Export) eachChannel(fn func(Channel) error) error {
	all := func(channels []Channel) error {
		for _, c := range channels {
			if err := fn(c); err != nil {
				return err
			}
		}
		return nil
	}
	if x.Batches != nil {
		return x.Batches(all)
	}
	return all(x.Channels)
}

// read calls fn with each channel and its view.
func (x Export) read(ctx context.Context, fn func(Channel, tsdb.View) error) error {
	return x.eachChannel(func(c Channel) error {
		return c.Read(ctx, func(v tsdb.View) error { return fn(c, v) })
	})
}

// readings calls fn with a channel's readings in a period, as the export has them.
func (x Export) readings(v tsdb.View, from, to int64, fn func([]tsdb.Point) error) error {
	if x.WithSparse {
		return ReadingsWithSparse(v, from, to, fn)
	}
	return v.Readings(from, to, fn)
}

func (x Export) each(ctx context.Context, fn func(tsdb.Name, tsdb.Point) error) error {
	return x.read(ctx, func(c Channel, v tsdb.View) error {
		return x.readings(v, x.From.UnixMilli(), x.To.UnixMilli(), func(points []tsdb.Point) error {
			for _, p := range points {
				if err := fn(c.Name, p); err != nil {
					return err
				}
			}
			return ctx.Err()
		})
	})
}

// WriteCSV writes a file that is safe to open in a spreadsheet, and that can be imported again.
func (x Export) WriteCSV(ctx context.Context, w io.Writer) error {
	out := csv.NewWriter(w)
	_ = out.Write([]string{"time", "device", "channel", "value"}) // Error reports it
	err := x.each(ctx, func(name tsdb.Name, p tsdb.Point) error { return out.Write(CSVRow(name, p)) })
	if err != nil {
		return err
	}
	out.Flush()
	return out.Error()
}

// CSVRow returns the cells of a reading in WriteCSV.
func CSVRow(name tsdb.Name, p tsdb.Point) []string {
	value := reading.FormatNumber(p.Sum, p.Residue)
	if p.Text != "" {
		value = reading.Escape(p.Text)
	}
	return []string{exportTime(p), reading.Escape(name.Source), reading.Escape(name.Channel), value}
}

// exportTime writes a reading's time with milliseconds, microseconds or nanoseconds, as it needs.
func exportTime(p tsdb.Point) string {
	switch {
	case p.Nanos == 0:
		return p.At().Format("2006-01-02T15:04:05.000Z")
	case p.Nanos%1000 == 0:
		return p.At().Format("2006-01-02T15:04:05.000000Z")
	}
	return p.At().Format("2006-01-02T15:04:05.000000000Z")
}

// A parquetRow is one reading in a Parquet file.
type parquetRow struct {
	Time    int64    `parquet:"time,timestamp(millisecond),delta"`
	Device  string   `parquet:"device,dict"`
	Channel string   `parquet:"channel,dict"`
	Value   *float64 `parquet:"value,optional"`
	Text    string   `parquet:"text,optional"`
	Nanos   int32    `parquet:"nanos"`           // to be added to Time
	Digits  string   `parquet:"digits,optional"` // of an integer that Value rounds, or the number as it was sent
}

// parquetGroupRows is how many rows a Parquet export holds in memory.
const parquetGroupRows = 50_000

// ExportTurn waits until another export of the reader's organisation may start. Call
// release when it has ended.
func (r *Reader) ExportTurn(ctx context.Context) (release func(), err error) {
	return r.s.exports.Take(ctx, r.org)
}

// WriteParquet writes a Parquet file.
func (x Export) WriteParquet(ctx context.Context, w io.Writer) error {
	out := parquet.NewGenericWriter[parquetRow](w, parquet.Compression(&parquet.Snappy), parquet.MaxRowsPerRowGroup(parquetGroupRows))
	err := x.each(ctx, func(name tsdb.Name, p tsdb.Point) error {
		row := parquetRow{Time: p.Time, Device: name.Source, Channel: name.Channel, Text: p.Text, Nanos: p.Nanos}
		if p.Text == "" {
			row.Value = &p.Sum
		}
		if p.Residue != 0 {
			row.Digits = reading.FormatNumber(p.Sum, p.Residue)
		}
		_, err := out.Write([]parquetRow{row})
		return err
	})
	if err != nil {
		return err
	}
	return out.Close()
}
