package readingfile

import (
	"slices"
	"time"
)

// An indexedHeader finds a header whose first column has no title, as pandas writes it for
// an index of times. The titles of several such rows are joined.
type indexedHeader struct {
	header *record // so far
}

// above takes the rows of a file in turn. It returns the header when r is the first row below it.
func (h *indexedHeader) above(r *record, now time.Time) *record {
	if len(r.cells) < 2 || r.Line > maxTitleRows {
		return nil
	}
	header := h.header
	fits := header != nil && len(header.cells) == len(r.cells)
	if fits && isTime(r.cells[0], now) {
		h.header = nil
		return header
	}
	if r.cells[0] != "" || slices.Contains(r.cells[1:], "") {
		return nil
	}
	if !fits {
		h.header = &record{Place: r.Place, cells: append([]string{"time"}, r.cells[1:]...)}
		return nil
	}
	for i := 1; i < len(r.cells); i++ {
		header.cells[i] = joinNames(header.cells[i], r.cells[i])
	}
	return nil
}
