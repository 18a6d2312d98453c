package dashboard

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

// staleAfter is how much older than the newest a device's latest reading may be, and still be combined.
const staleAfter = time.Hour

var combineWords = map[string]string{Mean: "Average", Sum: "Sum", Min: "Lowest", Max: "Highest", Count: "Count"}

// A total combines one point of each device.
type total struct {
	count                     int
	sum, lowest, highest      float64
	sumOfLowest, sumOfHighest float64
}

func (t *total) add(p *tsdb.Point) {
	if t.count == 0 {
		t.lowest, t.highest = p.Min, p.Max
	}
	t.count++
	t.sum += p.Mean()
	t.sumOfLowest += p.Min
	t.sumOfHighest += p.Max
	t.lowest, t.highest = min(t.lowest, p.Min), max(t.highest, p.Max)
}

// point returns the result at a time. There must be at least one device.
func (t *total) point(how string, at int64) tsdb.Point {
	v := t.sum
	switch how {
	case Mean:
		v = t.sum / float64(t.count)
	case Min:
		v = t.lowest
	case Max:
		v = t.highest
	case Count:
		v = float64(t.count)
	}
	return tsdb.Point{Time: at, Sum: v, Min: v, Max: v, Count: 1}
}

// maxRanked is how many devices a source may rank.
const maxRanked = 100

// A summary is the latest readings of one channel of many devices.
type summary struct {
	total                     // of the numbers of those that still report
	devices, silent int       // that have the channel
	first           tsdb.Name // by source
	oldest, newest  int64
	top, bottom     []tsdb.Latest   // the best first
	ownUnits        map[string]bool // that the devices with numbers have
}

// summarise reads a fleet once or, if that shows that some devices are silent, again without those.
func (f *fleetChannel) summarise(ctx context.Context) (*summary, error) {
	s, err := f.summariseSince(ctx, 0)
	since := s.newest - staleAfter.Milliseconds()
	if err != nil || s.oldest >= since {
		return s, err
	}
	return f.summariseSince(ctx, since)
}

func (f *fleetChannel) summariseSince(ctx context.Context, since int64) (*summary, error) {
	s := &summary{oldest: math.MaxInt64, ownUnits: map[string]bool{}}
	err := f.fleet.Latest(ctx, f.channel, func(some []tsdb.Latest) error {
		if err := f.units.Add(ctx, some); err != nil {
			return err
		}
		for i := range some {
			own := f.units.Of(some[i].Source)
			if some[i].Last.Text == "" {
				s.ownUnits[own] = true
			}
			convert(&some[i].Last, f.conversion(own))
			s.add(&some[i], since)
		}
		return nil
	})
	s.top, s.bottom = best(s.top, -1), best(s.bottom, 1)
	return s, err
}

func (s *summary) add(l *tsdb.Latest, since int64) {
	s.devices++
	if s.devices == 1 || l.Source < s.first.Source {
		s.first = l.Name
	}
	if l.Last.Count == 0 && l.Last.Text == "" || l.Last.Time < since {
		s.silent++
		return
	}
	s.oldest, s.newest = min(s.oldest, l.Last.Time), max(s.newest, l.Last.Time)
	if l.Last.Count > 0 {
		s.total.add(&l.Last)
		s.top, s.bottom = s.rank(s.top, l, -1), s.rank(s.bottom, l, 1)
	}
}

// rank adds a reading to the candidates for the first places, unless it is behind the last of those at their last sorting.
func (s *summary) rank(candidates []tsdb.Latest, l *tsdb.Latest, sign int) []tsdb.Latest {
	if len(candidates) == 2*maxRanked {
		candidates = best(candidates, sign)
	}
	if sorted := s.count > 2*maxRanked; sorted && compareLatest(l, &candidates[maxRanked-1], sign) > 0 {
		return candidates
	}
	return append(candidates, *l)
}

func best(candidates []tsdb.Latest, sign int) []tsdb.Latest {
	slices.SortFunc(candidates, func(a, b tsdb.Latest) int { return compareLatest(&a, &b, sign) })
	return candidates[:min(len(candidates), maxRanked)]
}

// compareLatest orders by rising values or, with the sign -1, by falling ones, and then by source.
func compareLatest(a, b *tsdb.Latest, sign int) int {
	if a.Last.Sum != b.Last.Sum {
		return sign * cmp.Compare(a.Last.Sum, b.Last.Sum)
	}
	return strings.Compare(a.Source, b.Source)
}

// coverage says how many devices count, and how many do not.
func (s *summary) coverage() string {
	words := strconv.Itoa(s.count)
	if s.silent > 0 {
		words += fmt.Sprintf(", %d silent", s.silent)
	}
	if texts := s.devices - s.silent - s.count; texts > 0 {
		words += fmt.Sprintf(", %d not a number", texts)
	}
	return words
}

// A combinedSeries combines devices at each step at which one has a point. The others count with
// their previous point unless they have gone silent, so that a sum does not dip between their reports.
type combinedSeries struct {
	start, step int64
	totals      []total
	reported    []bool
	beginnings  map[beginning]int // how many devices have each
	devices     int
}

// A beginning is the step of a device's first point, and for how many steps it may be without one.
type beginning struct{ first, gap int }

func newCombinedSeries(p Period, step int64) *combinedSeries {
	start := p.From.UnixMilli() / step * step
	n := (p.To.UnixMilli()-start)/step + 1
	return &combinedSeries{start: start, step: step, totals: make([]total, n), reported: make([]bool, n), beginnings: map[beginning]int{}}
}

func (s *combinedSeries) index(p *tsdb.Point) int { return int((p.Time - s.start) / s.step) }

// add takes the points of one device. There is at least one, and each is at the start of a step.
func (s *combinedSeries) add(points []tsdb.Point) {
	gap := int(maxGap(points, s.step) / s.step)
	s.devices++
	s.beginnings[beginning{s.index(&points[0]), gap}]++
	for i := range points {
		at := s.index(&points[i])
		s.reported[at] = true
		end := min(at+gap+1, len(s.totals))
		if i+1 < len(points) {
			end = min(end, s.index(&points[i+1]))
		}
		for ; at < end; at++ {
			s.totals[at].add(&points[i])
		}
	}
}

// result returns the points, and the most of all devices that were silent at one time.
func (s *combinedSeries) result(how string, devices int) (points []tsdb.Point, missing int) {
	start := slices.Index(s.reported, true)
	if start < 0 {
		return nil, 0
	}
	// At the start, a device's first report may be yet to come.
	awaited := devices
	s.beginnings[beginning{len(s.totals), int(maxGap(nil, 1))}] = devices - s.devices
	due := map[int]int{}
	for b, n := range s.beginnings {
		due[min(b.first, start+b.gap+1)] += n
	}
	for i := range s.totals {
		awaited -= due[i]
		if s.reported[i] {
			missing = max(missing, devices-awaited-s.totals[i].count)
			points = append(points, s.totals[i].point(how, s.start+int64(i)*s.step))
		}
	}
	return points, missing
}
