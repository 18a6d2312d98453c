package agent

import (
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/mqtt"
)

// goOffline does what the uplink does when it finds the server gone.
func goOffline(t *testing.T, s *spool, p position) position {
	u := newUplink(s, p, uplink{liveFirst: func() bool { return true }})
	require.OK(t, u.fence())
	return u.position
}

func TestLiveFirst(t *testing.T) {
	t.Parallel()
	b, d := newBroker(t), newMemDisk()
	b.liveFirst = true
	s, p := openTestSpool(t, d, 1<<20)
	p = goOffline(t, s, p)
	put(t, s, batchOf(1, 200))
	b.set(func() {
		b.refuse = func(payload string) mqtt.ReasonCode {
			if payload == `{"n":48}` { // a new reading, in the middle of a turn of five
				_ = s.append(noon, batchOf(201, 1))
			}
			return mqtt.Success
		}
	})
	defer b.start(s, p)()
	if got := b.waitFor(201); !slices.Equal(got, slices.Concat(payloads(185, 200), payloads(1, 50), payloads(201, 201), payloads(51, 184))) {
		t.Errorf("delivered %v", got)
	}
}

// Outages pile up, connections break and the power fails. The backlog and the new readings
// have the same packet ids.
func TestTurnsLoseAndDoubleNothing(t *testing.T) {
	t.Parallel()
	for seed := range uint64(6) {
		r := rand.New(rand.NewPCG(seed, 9))
		b, d, n := newBroker(t), newMemDisk(), 0
		b.liveFirst = true
		b.set(func() {
			b.cutAt = func(connect int) int { return max(0, min(1, 15-connect)) * (1 + (int(seed)*7919+connect*104729)%150) }
		})
		for round := range 6 {
			s, p := openTestSpool(t, d, 1<<20)
			p = goOffline(t, s, p)
			if seed%2 == 0 && round > 0 {
				s.next += mqtt.MaxPacketID - 80
			}
			put(t, s, batchOf(n+1, 80))
			n += 80
			stop, target := b.start(s, p), n/2+r.IntN(30)
			b.wait(func() bool { return len(b.delivered) >= target })
			d = pullPlug(d, stop, r)
		}
		b.liveFirst = seed < 4 // the configuration may change while a backlog is owed
		s, p := openTestSpool(t, d, 1<<20)
		stop := b.start(s, p)
		got := b.waitFor(n)
		stop()
		if !slices.Equal(slices.Sorted(slices.Values(got)), slices.Sorted(slices.Values(payloads(1, n)))) {
			t.Fatalf("seed %d: delivered %v", seed, got)
		}
	}
}

func TestWeeksOffline(t *testing.T) {
	t.Parallel()
	const hours, limit = 6 * 7 * 24, 32 << 10
	b, home := newBroker(t), newMemDisk()
	b.liveFirst = true
	s, p := openTestSpool(t, newMemDisk(), limit)
	s.gap, p = openGaps(home).add, goOffline(t, s, p)
	hour := func(n int) time.Time { return noon.Add(time.Duration(n) * time.Hour) }
	for n := 1; n <= hours; n++ {
		payload, _ := encodeReading(hour(n), "cpu", map[string]any{"n": n})
		require.OK(t, s.append(hour(n), []reading{{source: "cpu", payload: payload}}))
	}
	waiting, size := s.usage()
	defer b.start(s, p)()
	var kept []int
	for _, payload := range b.waitFor(int(waiting)) {
		if n, err := strconv.Atoi(content(t, []byte(payload))); err == nil {
			kept = append(kept, n)
		}
	}
	lost := slices.Min(kept) - 1
	gaps := openGaps(home).list()
	if size > limit+200 || lost+len(kept) != hours || len(gaps) != 1 || gaps[0].Readings != int64(lost) ||
		!gaps[0].From.Equal(hour(1)) || gaps[0].To.Sub(hour(lost)).Abs() > time.Hour {
		t.Errorf("%d bytes, %d readings lost and %d kept, gaps %+v", size, lost, len(kept), gaps)
	}
}
