package watson

import (
	"slices"
	"strconv"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/integration/compat"
)

// A list is one page of something.
type list[T any] struct {
	Results  []T    `json:"results"`
	Bookmark string `json:"bookmark,omitempty"` // of the next page; absent on the last
	Meta     struct {
		Total int64 `json:"total_rows"`
	} `json:"meta"`
}

// A page is what of a list a request asks for. Counting is as dear as the list is
// long, so that the first page counts, and its bookmark carries the number along.
type page struct {
	iam.Page
	total int64 // -1: this is the first page
}

// pageOf reads the parameters of a list, which is in the order of sorts. Others than
// these and filters are refused: whoever filters by what is not looked at would take
// everything for what they asked for.
func pageOf(c *compat.Call, sorts []string, filters ...string) (page, error) {
	p := page{total: -1}
	for name := range c.Request.URL.Query() {
		if !slices.Contains(filters, name) && !slices.Contains([]string{"_limit", "_bookmark", "_sort"}, name) {
			return p, errs.E(errs.Invalid, "this list cannot be filtered by %q", name)
		}
	}
	if s := c.Query("_sort"); s != "" && !slices.Contains(sorts, s) {
		return p, errs.E(errs.Invalid, "_sort must be one of %q", sorts)
	}
	if s := c.Query("_limit"); s != "" {
		n, err := strconv.Atoi(s)
		if err != nil || n < 1 {
			return p, errs.E(errs.Invalid, "_limit must be a number, at least 1")
		}
		p.Limit = min(n, 1000)
	}
	if s := c.Query("_bookmark"); s != "" && s != "0" { // an SDK begins with 0
		total, after, ok := strings.Cut(s, ".")
		n, err := strconv.ParseInt(total, 10, 64)
		if !ok || err != nil || n < 0 || after == "" {
			return p, errs.E(errs.Invalid, "_bookmark is not one of this list; start again without it")
		}
		p.total, p.After = n, after
	}
	return p, nil
}

// infoFilters are the filters by what devices, or types, say about themselves.
var infoFilters = []string{"deviceInfo.serialNumber", "deviceInfo.manufacturer", "deviceInfo.model", "deviceInfo.deviceClass", "deviceInfo.description",
	"deviceInfo.fwVersion", "deviceInfo.hwVersion", "deviceInfo.descriptiveLocation"}

// infoOf reads infoFilters.
func infoOf(c *compat.Call) records.DeviceInfo {
	q := c.Query
	return records.DeviceInfo{SerialNumber: q(infoFilters[0]), Manufacturer: q(infoFilters[1]), Model: q(infoFilters[2]), DeviceClass: q(infoFilters[3]),
		Description: q(infoFilters[4]), FirmwareVersion: q(infoFilters[5]), HardwareVersion: q(infoFilters[6]), DescriptiveLocation: q(infoFilters[7])}
}

// sortedPage makes a page of a list of which all is at hand, in the order that the
// request asks for: by one of fields, or the other way round with a "-" before it.
// What is the same in it, and what nothing is asked of, is in the order of all.
func sortedPage[R, T any](c *compat.Call, p page, all []R, convert func(R) T, fields map[string]func(R) string) (any, error) {
	name, back := strings.CutPrefix(c.Query("_sort"), "-")
	if field := fields[name]; field != nil {
		slices.SortStableFunc(all, func(a, b R) int {
			if back {
				a, b = b, a
			}
			return strings.Compare(field(a), field(b))
		})
	}
	from := 0
	if p.After != "" {
		n, err := strconv.Atoi(p.After)
		if err != nil || n < 0 {
			return nil, errs.E(errs.Invalid, "_bookmark is not one of this list; start again without it")
		}
		from = min(n, len(all))
	}
	end, next := from+first(p.Limit, usualPage), ""
	if end < len(all) {
		next = strconv.Itoa(end)
	}
	return newList(p, all[from:min(end, len(all))], next, convert, func() (int64, error) { return int64(len(all)), nil })
}

// newList makes a page out of what the registry returned. count is asked on the first.
func newList[R, T any](p page, from []R, next string, convert func(R) T, count func() (int64, error)) (any, error) {
	l := list[T]{Results: make([]T, 0, len(from))}
	for _, r := range from {
		l.Results = append(l.Results, convert(r))
	}
	l.Meta.Total = p.total
	if p.total < 0 {
		n, err := int64(len(from)), error(nil)
		if next != "" {
			n, err = count()
		}
		if err != nil {
			return nil, err
		}
		l.Meta.Total = n
	}
	if next != "" {
		l.Bookmark = strconv.FormatInt(l.Meta.Total, 10) + "." + next
	}
	return l, nil
}
