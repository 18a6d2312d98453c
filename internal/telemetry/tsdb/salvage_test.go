package tsdb

import (
	"bytes"
	"fmt"
	"math"
	"math/rand/v2"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/keepmq/keepmq/internal/base/require"
)

// Whichever run of an export without an Outline is lost, the rest imports, and the Loss covers each missing reading.
func TestSalvage(t *testing.T) {
	s, names := open(t, vfs.NewMem()), []Name{celsius, {"t:d", "volts"}}
	r := rand.New(rand.NewPCG(1, 1))
	for round := range int64(8) {
		var batch []Reading
		for i := range int64(3000) {
			batch = append(batch, Reading{Name: names[i%2], Time: someDay + round*day + i*1000, Value: r.Float64()})
		}
		_, err := s.Append(t.Context(), "a", batch, nil)
		require.OK(t, err)
		if round < 7 {
			require.OK(t, s.Flush(t.Context(), "a"))
		}
	}
	times := func(s *Store, name Name) map[int64]bool {
		all := map[int64]bool{}
		_, err := s.Read(t.Context(), "a", name, func(v View) error {
			return v.Readings(0, math.MaxInt64, func(points []Point) error {
				for _, p := range points {
					all[p.Time] = true
				}
				return nil
			})
		})
		require.OK(t, err)
		return all
	}
	snapshot, err := s.Snapshot()
	require.OK(t, err)
	defer snapshot.Close()
	var export [][2][]byte
	require.OK(t, snapshot.Export("a")(func(k, v []byte) error {
		export = append(export, [2][]byte{bytes.Clone(k), bytes.Clone(v)})
		return nil
	}))
	bounded := 0
	for first := range export {
		end := first + 1 + r.IntN(3)
		salvage, restored := NewSalvage("a", s.orgs["a"].sealer), open(t, vfs.NewMem())
		require.OK(t, restored.Import(t.Context(), "a", salvage.Filter(func(add func(k, v []byte) error) error {
			for i, record := range export {
				if i == first {
					salvage.Gap()
				}
				if i < first || i >= end {
					if err := add(record[0], record[1]); err != nil {
						return err
					}
				}
			}
			return nil
		})))
		require.OK(t, restored.Flush(t.Context(), "a"))
		checkSalvagedBytes(t, restored)
		loss, gone := salvage.Loss(), 0
		for _, name := range names {
			left := times(restored, name)
			if len(left) == 0 {
				gone++
				continue
			}
			var period *Period
			for _, c := range loss.Channels {
				if c.Name == name {
					period = c.Readings
				}
			}
			if period != nil && !period.From.IsZero() && !period.To.IsZero() {
				bounded++
			}
			for at := range times(s, name) {
				recent := loss.Recent && at >= someDay+7*day
				named := period != nil && at >= period.From.UnixMilli() && (period.To.IsZero() || at < period.To.UnixMilli())
				if !left[at] && !recent && !named {
					t.Fatalf("without records %d to %d, %v at %d is lost, but not in %+v", first, end, name, at, loss)
				}
			}
		}
		if gone != loss.Unnamed {
			t.Errorf("without records %d to %d, %d channels are gone: %+v", first, end, gone, loss)
		}
	}
	if bounded == 0 {
		t.Error("no loss was narrowed down to a period")
	}
}

// checkSalvagedBytes compares the count for the quota with the blocks that are left.
func checkSalvagedBytes(t *testing.T, s *Store) {
	t.Helper()
	it, err := s.db.NewIter(&pebble.IterOptions{LowerBound: key("a", keyBlock), UpperBound: key("a", keyEnd)})
	require.OK(t, err)
	var difference int64
	for it.First(); it.Valid(); it.Next() {
		difference -= int64(len(it.Key()) + len(it.Value()))
	}
	require.OK(t, it.Close())
	require.OK(t, s.orgs["a"].walk(t.Context(), "", func(_ *pebble.Iterator, p *page, _ *head) error {
		for _, c := range p.channels {
			difference += c.bytes
		}
		return nil
	}))
	if difference != 0 {
		t.Errorf("the count is off by %d bytes", difference)
	}
}

func TestLossNamesTheFirstChannelsAndCountsTheRest(t *testing.T) {
	s := NewSalvage("a", nil)
	for i := 999; i >= 0; i-- {
		s.noteLoss(Name{"t:d", fmt.Sprintf("%03d", i)}, &salvagedChannel{recordedState: recordedState{bytes: 1}})
	}
	loss := s.Loss()
	if len(loss.Channels) != 100 || loss.More != 900 || loss.Channels[0].Channel != "000" || loss.Channels[99].Channel != "099" {
		t.Errorf("got %+v", loss)
	}
}
