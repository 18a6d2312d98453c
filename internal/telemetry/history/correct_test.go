package history

import (
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/base/warning"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/telemetry/reading"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

// load imports values of the channel n of device a, by their times. It returns the count of each outcome, and the warnings.
func (h meters) load(how OnConflict, values map[int64]float64) (map[reading.Outcome]int, string) {
	h.t.Helper()
	ctx, warnings := warning.Collect(h.t.Context())
	times := slices.Sorted(maps.Keys(values))
	var rows []reading.Row
	for _, at := range times {
		rows = append(rows, reading.Row{Device: "a", Value: reading.Value{Channel: "n", Time: at, Number: values[at]}})
	}
	scope := ImportScope{Readings: int64(len(rows)), First: time.UnixMilli(times[0]), Last: time.UnixMilli(times[len(times)-1]), OnConflict: how}
	id, _, err := h.StartImport(ctx, h.root, recordedOrg, scope)
	require.OK(h.t, err)
	batch, _ := reading.FormatBatch(rows, 1<<20)
	outcomes, err := h.ImportBatch(ctx, h.root, recordedOrg, id, batch)
	require.OK(h.t, err)
	counts := map[reading.Outcome]int{}
	for _, outcome := range outcomes {
		counts[outcome]++
	}
	return counts, warnings.String()
}

// deletePeriod deletes readings of the channel n of device a, and returns their number and the warnings.
func (h meters) deletePeriod(from, to int64) (int64, string) {
	h.t.Helper()
	ctx, warnings := warning.Collect(h.t.Context())
	n, err := h.DeletePeriod(ctx, h.root, recordedOrg, PeriodDeletion{Source: "a", Channel: "n", Since: time.UnixMilli(from), Until: time.UnixMilli(to)})
	require.OK(h.t, err)
	return n, warnings.String()
}

// wantDays compares the aggregates of the channel n of device a with those of some values.
func (h meters) wantDays(values map[int64]float64) {
	h.t.Helper()
	want, got := map[int64][3]float64{}, map[int64][3]float64{}
	for at, v := range values {
		day := want[at-at%dayMillis]
		want[at-at%dayMillis] = [3]float64{day[0] + 1, day[1] + v, max(day[2], v)}
	}
	_, err := h.Store.Read(h.t.Context(), recordedOrg, tsdb.Name{Source: "meter:a", Channel: "n"}, func(v tsdb.View) error {
		days, err := v.Aggregate(0, math.MaxInt64, tsdb.Grid{Step: dayMillis}, math.MaxInt)
		for _, p := range days {
			got[p.Time] = [3]float64{float64(p.Count), p.Sum, p.Max}
		}
		return err
	})
	require.OK(h.t, err)
	if !maps.Equal(got, want) {
		h.t.Fatalf("count, sum and maximum by day are\n%v, want\n%v", got, want)
	}
}

// After any replacements and deletions, the aggregates and the computed channels are those of the readings that are left.
func TestCorrectionsAgainstAReference(t *testing.T) {
	t.Parallel()
	for seed := range uint64(3) {
		h, random := newMeters(t), rand.New(rand.NewPCG(seed, 114))
		h.define("sum", pulseTotal)
		h.define("cost", "n * 2")
		values, clock := map[int64]float64{}, time.Now().AddDate(0, 0, -6).UnixMilli()
		for range 200 {
			clock += 1000 * (1 + random.Int64N(3000))
			values[clock] = float64(random.IntN(9))
			h.publish("m/a", 1, fmt.Sprintf(`{"ts": %d, "n": %v}`, clock, values[clock]))
		}
		h.computeAllLate()
		for range 8 {
			times := slices.Sorted(maps.Keys(values))
			first := random.IntN(len(times) - 20)
			some := times[first : first+1+random.IntN(19)]
			if random.IntN(2) == 0 {
				if n, said := h.deletePeriod(some[0], some[len(some)-1]+1); n != int64(len(some)) || !strings.Contains(said, "this total changes") {
					t.Fatalf("deleted %d of %d: %s", n, len(some), said)
				}
				maps.DeleteFunc(values, func(at int64, _ float64) bool { return slices.Contains(some, at) })
			} else {
				h.replaceAtRandom(random, values, some)
			}
			var sum, cost []float64
			total := 0.0
			for _, at := range slices.Sorted(maps.Keys(values)) {
				total += values[at]
				sum, cost = append(sum, total), append(cost, 2*values[at])
			}
			h.wantDays(values)
			h.want("a", "cost", cost...)
			h.want("a", "sum", sum...)
		}
	}
}

func (h meters) replaceAtRandom(random *rand.Rand, values map[int64]float64, times []int64) {
	h.t.Helper()
	file, differ := map[int64]float64{}, 0
	for _, at := range times {
		file[at] = float64(random.IntN(3))
		if file[at] != values[at] {
			differ++
		}
	}
	if counts, _ := h.load(KeepStored, file); counts[reading.Differs] != differ || counts[reading.AlreadyThere] != len(file)-differ {
		h.t.Fatalf("%d differ: %v", differ, counts)
	}
	h.wantDays(values)
	if counts, said := h.load(ReplaceValue, file); counts[reading.Replaced] != differ || said != "" {
		h.t.Fatalf("%d differ: %v %s", differ, counts, said)
	}
	maps.Copy(values, file)
}

// quarterHours returns a day of readings, some days ago.
func quarterHours(daysAgo int64, value float64) (start int64, values map[int64]float64) {
	start, values = (time.Now().UnixMilli()/dayMillis-daysAgo)*dayMillis, map[int64]float64{}
	for i := range int64(96) {
		values[start+i*900_000] = value
	}
	return start, values
}

func TestCorrectionsOfExpiredReadings(t *testing.T) {
	t.Parallel()
	for _, daysAgo := range []int64{15, 25, 35} { // by minute, hour and day
		h := newMeters(t)
		expire := func() {
			require.OK(t, h.Store.Expire(t.Context(), recordedOrg, tsdb.Retention{Raw: 10, Minutes: 20, Hours: 30, Days: 40}, time.Now()))
		}
		start, wrong := quarterHours(daysAgo, 2)
		_, right := quarterHours(daysAgo, 2.5)
		h.load(KeepStored, wrong)
		expire()
		if counts, _ := h.load(KeepStored, right); counts[reading.Differs] != 96 {
			t.Fatalf("%d days ago: %v", daysAgo, counts)
		}
		if daysAgo > 20 {
			if counts, _ := h.load(ReplaceValue, map[int64]float64{start + 900_000: 7}); counts[reading.Expired] != 1 {
				t.Errorf("%d days ago, one reading of an aggregate: %v", daysAgo, counts)
			}
			if n, said := h.deletePeriod(start, start+1); n != 0 || !strings.Contains(said, "only their aggregate is left") {
				t.Errorf("%d days ago, a part of an aggregate: %d, %s", daysAgo, n, said)
			}
		}
		h.wantDays(wrong)
		if counts, _ := h.load(ReplaceValue, right); counts[reading.Replaced] != 96 {
			t.Fatalf("%d days ago: %v", daysAgo, counts)
		}
		h.wantDays(right)
		expire()
		h.wantDays(right)
		if n, said := h.deletePeriod(start, start+dayMillis); n != 96 || said != "" {
			t.Errorf("%d days ago: deleted %d, %s", daysAgo, n, said)
		}
		h.wantDays(nil)
	}
}

// A longer retention was expected to cover old data in https://github.com/linksmart/historical-datastore/issues/20
func TestReplaceRestoresExpiredReadings(t *testing.T) {
	t.Parallel()
	for _, daysAgo := range []int64{15, 25, 35, 100} { // by minute, hour and day, and beyond the retention of 90 days
		h := newMeters(t)
		_, err := h.Configure(t.Context(), h.root, recordedOrg, Change{Keep: tsdb.Retention{Raw: 90}})
		require.OK(t, err)
		start, values := quarterHours(daysAgo, 2)
		h.load(KeepStored, values)
		require.OK(t, h.Store.Expire(t.Context(), recordedOrg, tsdb.Retention{Raw: 10, Minutes: 20, Hours: 30, Days: 400}, time.Now()))
		load := func(how OnConflict, file map[int64]float64, want reading.Outcome) {
			t.Helper()
			if counts, said := h.load(how, file); counts[want] != len(file) || said != "" {
				t.Fatalf("%d days ago, %q: %v %s, want %s", daysAgo, how, counts, said, want)
			}
			h.wantDays(values)
		}
		load(KeepStored, values, reading.Aggregated)
		if daysAgo > 90 {
			load(ReplaceValue, values, reading.Aggregated)
			continue
		}
		if daysAgo > 20 {
			load(ReplaceValue, map[int64]float64{start: 2}, reading.Aggregated)
		}
		load(ReplaceValue, values, reading.Stored)
		h.want("a", "n", slices.Repeat([]float64{2}, len(values))...)
		load(ReplaceValue, values, reading.AlreadyThere)
	}
}

func TestRestoringKeepsALateReading(t *testing.T) {
	t.Parallel()
	h := newMeters(t)
	start, values := quarterHours(25, 2)
	h.load(KeepStored, values)
	require.OK(t, h.Store.Expire(t.Context(), recordedOrg, tsdb.Retention{Raw: 10, Minutes: 20, Hours: 30, Days: 40}, time.Now()))
	late := tsdb.Reading{Name: tsdb.Name{Source: "meter:a", Channel: "n"}, Time: start + 1000, Value: 7}
	_, err := h.Store.Append(t.Context(), recordedOrg, []tsdb.Reading{late}, nil)
	require.OK(t, err)
	if counts, _ := h.load(ReplaceValue, values); counts[reading.Stored] != 92 {
		t.Errorf("all but the first hour should be back: %v", counts)
	}
	values[start+1000] = 7
	h.wantDays(values)
}

// An import advises this for cells such as 0042 that it has read as numbers.
func TestTextsReplaceNumbers(t *testing.T) {
	t.Parallel()
	h := newMeters(t)
	start, _ := quarterHours(2, 0)
	h.load(KeepStored, map[int64]float64{start: 42, start + 1000: 7})
	text := tsdb.Reading{Name: tsdb.Name{Source: "meter:a", Channel: "n"}, Time: start, Text: "0042"}
	outcomes, err := h.importReadings(t.Context(), h.root, recordedOrg, []tsdb.Reading{text}, ReplaceValue)
	require.OK(t, err)
	if outcomes[0] != reading.Replaced {
		t.Errorf("the outcome is %s", outcomes[0])
	}
	h.wantDays(map[int64]float64{start + 1000: 7})
}

func TestImportNeverAddsACorrectionToItsValue(t *testing.T) {
	t.Parallel()
	h := newMeters(t)
	start, wrong := quarterHours(2, 2)
	_, right := quarterHours(2, 2.5)
	h.load("", wrong)
	if counts, _ := h.load("", right); counts[reading.Differs] != len(right) {
		t.Errorf("the outcomes are %v", counts)
	}
	h.wantDays(wrong)
	added := tsdb.Reading{Name: tsdb.Name{Source: "meter:a", Channel: "n"}, Time: start, Value: 2.5}
	_, err := h.Store.Append(t.Context(), recordedOrg, []tsdb.Reading{added}, nil)
	require.OK(t, err)
	h.load(ReplaceValue, right) // also mends what earlier releases have added
	h.wantDays(right)
}

func TestUnitStaysWithItsReadings(t *testing.T) {
	t.Parallel()
	h := newMeters(t)
	state := func(unit string, scale float64, past Past) string {
		ctx, warnings := warning.Collect(t.Context())
		displays := map[string]Display{"n": {Unit: unit, Meaning: &reading.Meaning{Scale: scale}}}
		if err := h.SetTypeDisplaysWithPast(ctx, h.root, recordedOrg, "meter", displays, PastStatement{Past: past}); err != nil {
			return err.Error()
		}
		return warnings.String()
	}
	check := func(said, want string, value float64, marks int) {
		t.Helper()
		changes, err := readUnitChanges(iam.ForOrg(t.Context(), recordedOrg), h.DB, recordedOrg, `channel = $2`, "n")
		require.OK(t, err)
		if !strings.Contains(said, want) || len(changes) != marks {
			t.Fatalf("%d marks after %q, want %d after %q", len(changes), said, marks, want)
		}
		_, values := quarterHours(2, value)
		_, expired := quarterHours(35, value)
		maps.Copy(values, expired)
		h.wantDays(values)
	}
	state("Wh", 0, PastUnstated)
	for _, daysAgo := range []int64{2, 35} {
		_, values := quarterHours(daysAgo, 500)
		h.load(KeepStored, values)
	}
	require.OK(t, h.Store.Expire(t.Context(), recordedOrg, tsdb.Retention{Raw: 10, Minutes: 20, Hours: 30, Days: 40}, time.Now()))
	check(state("kWh", 0.001, PastUnstated), "were converted", 0.5, 0)
	check(state("kWh", 0.001, PastConvert), "", 0.5, 0)
	check(state("Wh", 0.001, PastUnstated), "are in kWh, and are marked so", 0.5, 1)
	check(state("Wh", 0.001, PastConvert), "were converted", 500, 0)
	check(state("m³", 0.001, PastUnstated), "are in Wh", 500, 1)
	check(state("m³", 0.001, PastConvert), "cannot be converted", 500, 1)
	check(state("m³", 0.001, PastSame), "", 500, 0)
}

func TestDevicesChangedTheirUnitEarlier(t *testing.T) {
	t.Parallel()
	h := newMeters(t)
	require.OK(t, h.SetTypeDisplays(t.Context(), h.root, recordedOrg, "meter", map[string]Display{"n": {Unit: "Wh"}}))
	_, before := quarterHours(5, 500)
	changed, after := quarterHours(3, 0.5)
	h.load(KeepStored, before)
	h.load(KeepStored, after)
	stated := PastStatement{Past: PastConvert, ChangedAt: time.UnixMilli(changed)}
	require.OK(t, h.SetTypeDisplaysWithPast(t.Context(), h.root, recordedOrg, "meter", map[string]Display{"n": {Unit: "kWh"}}, stated))
	_, want := quarterHours(5, 0.5)
	maps.Copy(want, after)
	h.wantDays(want)
	h.define("cost", "n * 2")
	_, more := quarterHours(1, 1)
	if _, said := h.load(KeepStored, more); !strings.Contains(said, "type channel meter cost --since") {
		t.Errorf("the import says %q", said)
	}
}
