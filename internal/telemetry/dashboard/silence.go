package dashboard

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/telemetry/figure"
	"github.com/keepmq/keepmq/internal/telemetry/history"
	"github.com/keepmq/keepmq/internal/telemetry/rhythm"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

// never is longer than any period, and later than any reading.
const never = rhythm.Forever

// sampledRhythms is how many devices of each type are sampled to find the age from which the others must be checked for silence.
const sampledRhythms = 16

// A typeAges holds the ages that decide which devices of one type are silent.
type typeAges struct {
	oldest int64 // of the latest readings; 0 if one has expired
	sample []string
	stated bool
	fresh  int64 // no device is silent up to this age. If it is stated, all older ones are.
}

type agesByType map[string]*typeAges

func (all agesByType) of(f *fleetChannel, source string) *typeAges {
	typ, _, _ := strings.Cut(source, ":")
	if ages, ok := all[typ]; ok {
		return ages
	}
	stated := f.stated(source).Statement().Silence
	all[typ] = &typeAges{oldest: never, stated: stated > 0, fresh: max(stated, rhythm.MinSilence)}
	return all[typ]
}

// summarise reads a fleet once or, if some devices may be silent, again without those. Ages count from the
// fleet's newest reading, which a panel shows with its own age.
func (f *fleetChannel) summarise(ctx context.Context) (*summary, error) {
	types := agesByType{}
	var descriptions []figure.Description
	s, err := f.summariseThose(ctx, func(l *tsdb.Latest) bool {
		if d := f.stated(l.Source); !slices.Contains(descriptions, d) {
			descriptions = append(descriptions, d)
		}
		ages := types.of(f, l.Source)
		ages.oldest = min(ages.oldest, l.Last.Time)
		if len(ages.sample) < sampledRhythms {
			ages.sample = append(ages.sample, l.Source)
		}
		return true
	})
	if err != nil {
		return nil, err
	}
	now := min(cmp.Or(s.newest, f.now), f.now) // one clock that is ahead must not silence all others
	allFresh := true
	for _, ages := range types {
		if f.isLarge && !ages.stated && now-ages.oldest > ages.fresh {
			ages.fresh, err = f.shortestSilence(ctx, ages.sample)
			if err != nil {
				return nil, err
			}
		}
		allFresh = allFresh && ages.oldest > 0 && now-ages.oldest <= ages.fresh
	}
	if !allFresh {
		s, err = f.summariseWithoutSilent(ctx, types, now)
	}
	if len(descriptions) == 0 && s.devices > 0 {
		// Every latest reading is a text, but the past may hold numbers.
		descriptions = append(descriptions, f.stated(s.firsts[0].Source))
	}
	s.descriptions = descriptions
	s.top, s.bottom = best(s.top, -1), best(s.bottom, 1)
	return s, err
}

func (f *fleetChannel) summariseWithoutSilent(ctx context.Context, types agesByType, now int64) (*summary, error) {
	var doubtful []string
	s, err := f.summariseThose(ctx, func(l *tsdb.Latest) bool {
		ages := types.of(f, l.Source)
		hasExpired := l.Last.Count == 0
		isFresh := !hasExpired && now-l.Last.Time <= ages.fresh
		if hasExpired || !isFresh && !ages.stated {
			doubtful = append(doubtful, strings.Clone(l.Source))
		}
		return isFresh
	})
	if err != nil {
		return s, err
	}
	return s, f.lastReadings(ctx, doubtful, func(name tsdb.Name, readings []tsdb.Point) {
		l := tsdb.Latest{Name: name, Last: readings[len(readings)-1]}
		if now-l.Last.Time <= f.stated(name.Source).Statement().Of(tsdb.RhythmOf(readings), nil).Silence {
			convert(&l.Last, f.conversion(name.Source))
			f.addLatest(s, &l)
			s.newest = max(s.newest, l.Last.Time)
		}
	})
}

// summariseThose reads the latest values, and combines the numbers that counts accepts.
func (f *fleetChannel) summariseThose(ctx context.Context, counts func(*tsdb.Latest) bool) (*summary, error) {
	s := &summary{ownUnits: map[string]bool{}}
	return s, f.fleet.Latest(ctx, f.channel, func(some []tsdb.Latest) error {
		if err := f.units.Add(ctx, some); err != nil {
			return err
		}
		for i := range some {
			l := &some[i]
			s.devices++
			s.addName(l.Name)
			s.newest = max(s.newest, l.Last.Time)
			own := f.units.Of(l.Source)
			if l.Last.Text == "" {
				s.ownUnits[own] = true
			}
			if l.Last.Text != "" || counts(l) {
				convert(&l.Last, f.conversion(l.Source))
				f.addLatest(s, l)
			}
		}
		return nil
	})
}

// shortestSilence returns after how long the first of some devices would be silent.
func (f *fleetChannel) shortestSilence(ctx context.Context, sources []string) (int64, error) {
	var all []int64
	err := f.lastReadings(ctx, sources, func(_ tsdb.Name, readings []tsdb.Point) {
		all = append(all, rhythm.Statement{NeverRests: true}.Of(tsdb.RhythmOf(readings), nil).Silence)
	})
	if len(all) == 0 {
		return rhythm.UnknownSilence, err
	}
	return slices.Min(all), err
}

// lastReadings calls fn with the last numbers of some of the fleet's devices, also if they have expired.
func (f *fleetChannel) lastReadings(ctx context.Context, sources []string, fn func(tsdb.Name, []tsdb.Point)) (err error) {
	fleet := f.fleet
	if len(sources) <= history.FewSources {
		fleet, err = fleet.Only(ctx, sources)
		if err != nil {
			return err
		}
	}
	wanted := make(map[string]bool, len(sources))
	for _, source := range sources {
		wanted[source] = true
	}
	r := tsdb.Range{Channel: f.channel, From: never, To: never, Grid: tsdb.Grid{Step: 1, Before: rhythm.Nearby + 1}}
	r.Wants = func(source string) bool { return wanted[source] }
	return fleet.Scan(ctx, r, func(name tsdb.Name, readings []tsdb.Point) error {
		fn(name, readings)
		return nil
	})
}
