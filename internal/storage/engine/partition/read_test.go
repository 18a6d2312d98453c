package partition

import (
	"context"
	"fmt"
	"slices"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// fixedQueue is a part with entries at some offsets.
type fixedQueue struct {
	engine.Session
	name    string
	offsets []engine.Offset
}

func (f *fixedQueue) Read(_ context.Context, after engine.Offset, dst []engine.Entry) ([]engine.Entry, error) {
	for _, offset := range f.offsets {
		if offset > after && len(dst) < cap(dst) {
			m := &engine.Message{Payload: fmt.Append(nil, f.name, offset)}
			dst = append(dst, engine.Entry{Offset: offset, Message: m, Delivery: engine.Delivery{QoS: 2}})
		}
	}
	return dst, nil
}

// sessionOf returns a session with the parts A, B and so on, in an organisation with 64 partitions.
func sessionOf(queues ...[]engine.Offset) *session {
	s := &session{layout: engine.Layout{Count: engine.MaxPartitions}, persistent: true, turn: make(chan struct{}, 1)}
	for i, offsets := range queues {
		stored := &fixedQueue{name: string(rune('A' + i)), offsets: offsets}
		s.parts = append(s.parts, &part{Session: stored, of: s, partition: i, cursor: cursor{mayHaveMore: true}})
	}
	return s
}

func readMerged(t *testing.T, s *session, after engine.Offset) (all []string) {
	for _, e := range require.Value(s.Read(t.Context(), after, make([]engine.Entry, 0, 10))) {
		all = append(all, fmt.Sprintf("%s=%d", e.Message.Payload, e.Offset))
	}
	return all
}

func TestMergedOffsets(t *testing.T) {
	type offsets = []engine.Offset
	earlier := []engine.Mark{{Version: 1, Count: engine.MaxPartitions, Last: 8}}
	for name, tc := range map[string]struct {
		a, b     offsets
		marks    []engine.Mark // of A
		resends  int64         // of A
		retained [2]engine.Offset
		barrier  engine.Offset
		want     string
	}{
		"the example of mergedQueue": {
			a: offsets{7, 8, 9}, b: offsets{1, 2, 3}, marks: earlier, retained: [2]engine.Offset{0, 2},
			barrier: 10, want: "[A7=7 A8=8 B1=9 B2=10 B3=11 A9=12]",
		},
		"the retained message has expired": {
			a: offsets{7, 8, 9}, b: offsets{1}, marks: earlier, retained: [2]engine.Offset{0, 2},
			barrier: 10, want: "[A7=7 A8=8 B1=9 A9=11]",
		},
		"resent entries have gaps": {
			a: offsets{5, 90, 91}, b: offsets{1}, resends: 2, retained: [2]engine.Offset{0, 1},
			barrier: maxPartOffset + 1, want: fmt.Sprintf("[A5=5 A90=90 B1=91 A91=%d]", uint64(maxPartOffset+2)),
		},
		"the entries to resend are gone": {
			a: offsets{4, 5}, b: offsets{1}, resends: 3, retained: [2]engine.Offset{4, 1},
			barrier: 5, want: "[A4=4 B1=5 A5=6]",
		},
	} {
		s := sessionOf(tc.a, tc.b)
		s.parts[0].marks, s.parts[0].resends = tc.marks, tc.resends
		var barrier engine.Offset
		for i, last := range tc.retained {
			if last != 0 {
				barrier = s.raiseBarrier(s.parts[i], last)
			}
		}
		if got := fmt.Sprint(readMerged(t, s, 0)); got != tc.want || barrier != tc.barrier {
			t.Errorf("%s: got %s with barrier %d, want %s with %d", name, got, barrier, tc.want, tc.barrier)
		}
	}
}

func TestWithdrawnEntryFreesItsIdentifier(t *testing.T) {
	s := sessionOf([]engine.Offset{1})
	readMerged(t, s, 0) // but the broker cannot send it
	s.parts[0].Session.(*fixedQueue).offsets = []engine.Offset{1024}
	s.parts[0].woken.Store(true)
	if got := readMerged(t, s, 0); !slices.Equal(got, []string{"A1024=1024"}) {
		t.Errorf("got %v, want the next entry with the same identifier", got)
	}
}
