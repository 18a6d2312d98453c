package tsdb

import (
	"encoding/binary"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/keepmq/keepmq/internal/base/require"
)

// A store of format 4 was cut off in a flush: a block has one reading of its journal already.
func TestFormat4GoesOn(t *testing.T) {
	fs := vfs.NewCrashableMem()
	s := open(t, fs)
	flushed, waiting := pointOf(someDay, 1, ""), pointOf(someDay+5, 2, "")
	require.OK(t, s.with(t.Context(), "a", func(o *org) error {
		const id = 7
		b, x := s.db.NewBatch(), newBlocks(o, nil, id)
		o.set(b, key("a", keyChannel, id), appendText(appendText(nil, celsius.Source), celsius.Channel))
		x.write(b, raw, []Point{flushed})
		x.write(b, hours, []Point{flushed})
		journal := appendReading(binary.AppendVarint(nil, id), 0, &flushed)
		o.set(b, key("a", keyJournal4, id+1), appendReading(binary.AppendVarint(journal, 0), flushed.Time, &waiting))
		return s.commit(b, pebble.Sync)
	}))

	for round := range 3 {
		s, fs = crash(t, fs)
		got := add(t, s, Reading{Time: someDay, Value: 1}, Reading{Time: someDay + 5, Value: 2}, Reading{Time: someDay + 9, Value: 3})
		want := []Outcome{Repeated, Repeated, Repeated}
		if round == 0 {
			want[2] = Stored
		}
		if sum := read(t, s, "a", hour)[0]; !slices.Equal(got, want) || sum.Count != 3 || live(t, s).Value != 2 {
			t.Errorf("round %d: outcomes %v, the hour %+v, live %+v", round, got, sum, live(t, s))
		}
		if round > 0 {
			require.OK(t, s.Flush(t.Context(), "a"))
			checkBytes(t, s)
		}
	}
	if n := s.Unflushed(); n != 0 {
		t.Errorf("%d bytes of the journal are left", n)
	}
}
