package readingfile

import (
	"encoding/binary"
	"errors"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/parquet-go/parquet-go"

	"github.com/keepmq/keepmq/internal/telemetry/reading"
)

const (
	// maxParquetFooter bounds the description of a file, which is held in memory.
	maxParquetFooter = 16 << 20
	// maxParquetGroup bounds the unpacked size of a row group. An export's have a few MiB.
	maxParquetGroup = 256 << 20
)

// parquetColumns are those of history export. Exports of earlier releases lack the last two.
var parquetColumns = []string{"time", "device", "channel", "value", "text", "nanos", "digits"}

// A parquetFile is what history export writes with --format parquet. Its rows are passed on
// as those of a CSV export, and their lines count the rows from 1.
type parquetFile struct{ file *parquet.File }

func damagedParquet(cause any) error {
	return mistake("the Parquet file is damaged (%v); export it again", cause)
}

// recoverParquet turns a panic of the library, which trusts a file's sizes, into a mistake.
func recoverParquet(err *error) {
	if cause := recover(); cause != nil {
		*err = damagedParquet(cause)
	}
}

func openParquet(file *io.SectionReader) (_ source, err error) {
	defer recoverParquet(&err)
	footer := make([]byte, 4)
	if _, err := file.ReadAt(footer, file.Size()-8); err != nil {
		return nil, damagedParquet(err)
	}
	if size := int64(binary.LittleEndian.Uint32(footer)); size > min(file.Size(), maxParquetFooter) {
		return nil, damagedParquet("its end is missing, or too large")
	}
	f, err := parquet.OpenFile(file, file.Size(), parquet.SkipPageIndex(true), parquet.SkipBloomFilters(true))
	if err != nil {
		return nil, damagedParquet(err)
	}
	var names []string
	for _, path := range f.Schema().Columns() {
		names = append(names, strings.Join(path, "."))
	}
	if !slices.Equal(names, parquetColumns) && !slices.Equal(names, parquetColumns[:5]) {
		return nil, mistake("this Parquet file is not from keepmq history export, whose columns are %s; convert it to CSV", strings.Join(parquetColumns, ", "))
	}
	for _, group := range f.Metadata().RowGroups {
		if group.TotalByteSize > maxParquetGroup {
			return nil, mistake("the Parquet file has a row group of more than %d MiB; convert it to CSV", maxParquetGroup>>20)
		}
	}
	return &parquetFile{f}, nil
}

// timeUnit returns the unit of the column time. A program that rewrites an export may change it.
func (p *parquetFile) timeUnit() time.Duration {
	name := p.file.Schema().Fields()[0].Type().String()
	switch {
	case strings.Contains(name, "MICROS"):
		return time.Microsecond
	case strings.Contains(name, "NANOS"):
		return time.Nanosecond
	}
	return time.Millisecond
}

func (p *parquetFile) records(progress func(float64) error, visit func(*record) error) error {
	r := record{cells: slices.Clone(exportTitles)}
	if err := visit(&r); err != nil {
		return err
	}
	r.numeric = make([]bool, len(r.cells))
	unit := p.timeUnit()
	for _, group := range p.file.RowGroups() {
		err := eachParquetRow(group, func(row parquet.Row) error {
			r.Line++
			if err := convertParquetRow(row, unit, &r); err != nil {
				return err
			}
			if r.Line%progressRows == 0 {
				if err := progress(float64(r.Line) / float64(p.file.NumRows())); err != nil {
					return err
				}
			}
			return visit(&r)
		})
		if err != nil {
			return err
		}
	}
	return nil
}

func eachParquetRow(group parquet.RowGroup, visit func(parquet.Row) error) (err error) {
	defer recoverParquet(&err)
	rows := group.Rows()
	defer rows.Close() //nolint:errcheck // read only
	buffer := make([]parquet.Row, 256)
	for {
		n, readErr := rows.ReadRows(buffer)
		for _, row := range buffer[:n] {
			if err := visit(row); err != nil {
				return err
			}
		}
		if errors.Is(readErr, io.EOF) {
			return nil
		}
		if readErr != nil {
			return damagedParquet(readErr)
		}
	}
}

func convertParquetRow(row parquet.Row, unit time.Duration, r *record) error {
	var v [7]parquet.Value // by parquetColumns; those that are absent are null
	copy(v[:], row)
	at, device, channel, number, text, nanos, digits := v[0], v[1], v[2], v[3], v[4], v[5], v[6]
	if at.Kind() != parquet.Int64 || !number.IsNull() && number.Kind() != parquet.Double {
		return mistake("%s: time must be a 64-bit timestamp, and value a double; convert the file to CSV", r.Place)
	}
	perSecond := int64(time.Second / unit)
	t := time.Unix(at.Int64()/perSecond, at.Int64()%perSecond*int64(unit)+int64(nanos.Int32()))
	r.cells[0] = t.UTC().Format(time.RFC3339Nano)
	r.cells[1], r.cells[2] = parquetText(device), parquetText(channel)
	r.cells[3], r.numeric[3] = parquetText(text), false
	switch {
	case r.cells[3] != "":
	case parquetText(digits) != "":
		r.cells[3], r.numeric[3] = digits.String(), true
	case !number.IsNull():
		r.cells[3], r.numeric[3] = reading.FormatNumber(number.Double(), 0), true
	}
	return nil
}

// parquetText returns a text as the cell of a CSV export.
func parquetText(v parquet.Value) string {
	if v.IsNull() || v.Kind() != parquet.ByteArray || len(v.ByteArray()) == 0 {
		return ""
	}
	return reading.Escape(v.String())
}
