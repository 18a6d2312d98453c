package readingfile

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/encoding/charmap"

	"github.com/keepmq/keepmq/internal/base/textfile"
)

const (
	separators = ";\t,|"
	// maxRowBytes bounds the memory for one row, also if a quote is never closed.
	maxRowBytes = 4 << 20
)

// A csvFile is a text file with separated cells. It does not use encoding/csv, which has no
// limit on the size of a row and does not end lines at a lone carriage return.
type csvFile struct {
	file      *io.SectionReader
	separator byte
}

// openCSV finds the separator: the one with which the earliest line is a header.
func openCSV(file *io.SectionReader, o *Options) (*csvFile, error) {
	var best *csvFile
	var failure error
	limit := maxTitleRows + 1
	for _, separator := range []byte(separators) {
		c := &csvFile{file: file, separator: separator}
		line, err := c.findHeader(o, limit)
		if line > 0 {
			best, limit = c, line
		}
		if failure == nil {
			failure = err
		}
	}
	switch {
	case best != nil:
		return best, nil
	case failure != nil:
		return nil, failure
	}
	return nil, noHeader(o)
}

// findHeader returns the line of the first header before the line limit, or 0.
func (c *csvFile) findHeader(o *Options, limit int) (line int, err error) {
	var indexed indexedHeader
	err = c.records(func(float64) error { return nil }, func(r *record) error {
		if r.Line >= limit {
			return io.EOF
		}
		if header := indexed.above(r, o.Now); header != nil {
			r = header
		}
		if parseHeader(r, nil, o) == nil {
			return nil
		}
		line = r.Line
		return io.EOF
	})
	if errors.Is(err, io.EOF) {
		return line, nil
	}
	return 0, err
}

func (c *csvFile) records(progress func(float64) error, visit func(*record) error) error {
	file := io.NewSectionReader(c.file, 0, c.file.Size())
	s := csvScanner{lines: bufio.NewScanner(textfile.Reader(bufio.NewReaderSize(file, 64<<10))), separator: c.separator}
	s.lines.Buffer(make([]byte, 64<<10), maxRowBytes)
	s.lines.Split(s.splitLines)
	for rows := 1; ; rows++ {
		err := s.next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		if rows%progressRows == 0 {
			offset, _ := file.Seek(0, io.SeekCurrent) // cannot fail
			if err := progress(float64(offset) / float64(file.Size())); err != nil {
				return err
			}
		}
		if isBlank(s.record.cells) {
			continue
		}
		if err := visit(&s.record); err != nil {
			return err
		}
	}
}

func isBlank(cells []string) bool {
	for _, cell := range cells {
		if cell != "" {
			return false
		}
	}
	return true
}

// splitLines is bufio.ScanLines for the line endings of Unix, Windows and the classic Mac.
func (s *csvScanner) splitLines(data []byte, atEOF bool) (advance int, line []byte, err error) {
	start := s.searched
	s.searched = 0
	for i := start; i < len(data); i++ {
		switch c := data[i]; {
		case c > '\r':
		case c == '\r' && i+1 == len(data) && !atEOF:
			s.searched = i
			return 0, nil, nil // a line feed may follow
		case bytes.HasPrefix(data[i:], []byte("\r\n")):
			return i + 2, data[:i], nil
		case c == '\r', c == '\n':
			return i + 1, data[:i], nil
		}
	}
	if atEOF && len(data) > 0 {
		return len(data), data, nil
	}
	s.searched = len(data)
	return 0, nil, nil
}

// A csvScanner splits lines into cells.
type csvScanner struct {
	lines     *bufio.Scanner
	separator byte
	line      int // how many lines it has read
	size      int // bytes of the current row
	searched  int // bytes at the start of the buffer that have no line ending
	record    record
}

// nextLine returns a line as UTF-8, or io.EOF.
func (s *csvScanner) nextLine() (string, error) {
	more := s.lines.Scan()
	line := s.lines.Bytes()
	s.line++
	s.size += len(line) + 1
	switch err := s.lines.Err(); {
	case errors.Is(err, bufio.ErrTooLong), s.size > maxRowBytes:
		return "", mistake("%s has more than %d MiB; look for a quote that is not closed, or remove columns", s.record.Place, maxRowBytes>>20)
	case err != nil:
		return "", err
	case !more:
		return "", io.EOF
	case bytes.IndexByte(line, 0) >= 0:
		return "", mistake(`this is not a text file, as line %d has a NUL byte; save it as "CSV UTF-8"`, s.line)
	case utf8.Valid(line):
		return string(line), nil
	}
	s.record.legacy = true // Excel's plain "CSV" in western locales
	return charmap.Windows1252.NewDecoder().String(string(line))
}

// next reads a row into s.record, or returns io.EOF.
func (s *csvScanner) next() error {
	s.record = record{Place: Place{Line: s.line + 1}, cells: s.record.cells[:0]}
	s.size = 0
	rest, err := s.nextLine()
	if err != nil {
		return err
	}
	rest = strings.TrimPrefix(rest, "\ufeff") // concatenated files have a byte order mark each
	columns := 0
	for more := true; more; columns++ {
		var quoted, plain string
		if text, ok := strings.CutPrefix(strings.TrimLeft(rest, " "), `"`); ok {
			quoted, rest, err = s.unquote(text)
			if err != nil {
				return err
			}
		}
		plain, rest, more = strings.Cut(rest, string(s.separator))
		if columns < maxColumns {
			s.record.cells = append(s.record.cells, strings.TrimSpace(quoted+plain))
		}
	}
	if columns > maxColumns {
		return tooManyColumns(s.record.Place, columns)
	}
	return nil
}

// unquote reads from after an opening quote to the closing one, which may be on a later line.
func (s *csvScanner) unquote(text string) (cell, rest string, err error) {
	var b strings.Builder
	for {
		before, after, found := strings.Cut(text, `"`)
		b.WriteString(before)
		switch {
		case !found:
			b.WriteByte('\n')
			text, err = s.nextLine()
			if errors.Is(err, io.EOF) {
				return "", "", mistake("%s: a quote is not closed", s.record.Place)
			}
			if err != nil {
				return "", "", err
			}
		case strings.HasPrefix(after, `"`):
			b.WriteByte('"')
			text = after[1:]
		case s.line > s.record.Line && !s.endsCell(after): // the quote opens a later cell; the rows between would be lost
			return "", "", mistake("%s: a quote is not closed", s.record.Place)
		default:
			return b.String(), after, nil
		}
	}
}

func (s *csvScanner) endsCell(rest string) bool {
	rest = strings.TrimLeft(rest, " ")
	return rest == "" || rest[0] == s.separator
}
