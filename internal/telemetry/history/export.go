package history

import (
	"context"
	"encoding/csv"
	"io"
	"time"

	"github.com/parquet-go/parquet-go"

	"github.com/keepmq/keepmq/internal/telemetry/reading"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

// An Export is the readings of some channels in a period. It is written in constant memory.
type Export struct {
	Channels []Channel
	From, To time.Time
}

func (x Export) each(ctx context.Context, fn func(tsdb.Name, tsdb.Point) error) error {
	for _, c := range x.Channels {
		err := c.Read(ctx, func(v tsdb.View) error {
			return v.Readings(x.From.UnixMilli(), x.To.UnixMilli(), func(points []tsdb.Point) error {
				for _, p := range points {
					if err := fn(c.Name, p); err != nil {
						return err
					}
				}
				return ctx.Err()
			})
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// WriteCSV writes a file that is safe to open in a spreadsheet, and that can be imported again.
func (x Export) WriteCSV(ctx context.Context, w io.Writer) error {
	out := csv.NewWriter(w)
	_ = out.Write([]string{"time", "device", "channel", "value"}) // Error reports it
	err := x.each(ctx, func(name tsdb.Name, p tsdb.Point) error {
		value := reading.FormatNumber(p.Sum, p.Residue)
		if p.Text != "" {
			value = reading.Escape(p.Text)
		}
		return out.Write([]string{exportTime(p), reading.Escape(name.Source), reading.Escape(name.Channel), value})
	})
	if err != nil {
		return err
	}
	out.Flush()
	return out.Error()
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
	Digits  string   `parquet:"digits,optional"` // of an integer that Value rounds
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
