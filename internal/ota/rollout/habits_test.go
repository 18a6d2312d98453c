package rollout

import (
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
)

// wakes lets device 0 connect so many times, each after a pause. It leaves properly or not.
func (w *world) wakes(times int, pause time.Duration, properly bool) {
	w.t.Helper()
	for range times {
		w.now = w.now.Add(pause)
		if w.id != "" {
			w.after(0, "")
		}
		w.connects(0, true)
		w.now = w.now.Add(time.Second)
		if properly {
			w.sleeps(0)
		} else {
			w.connects(0, false)
		}
		require.OK(w.t, w.Presence.Write(w.t.Context()))
	}
}

// updates brings device 0 to version 2 with the default settings.
func (w *world) updates() {
	require.OK(w.t, w.Presence.Write(w.t.Context()))
	w.start("2", Plan{})
	w.installs(0, "1", "2", "")
}

func TestHabits(t *testing.T) {
	t.Parallel()
	const passed = "[healthy:1 waiting:3]"
	all := map[string]func(*world){
		"a sleeper that is new passes": func(w *world) {
			w.updates()
			w.wakes(3, time.Second, true)
			w.wakes(2, 6*time.Hour, true)
			w.after(0, passed)
		},
		"a sleeper that crashes at its usual rhythm is a boot loop": func(w *world) {
			w.wakes(6, 5*time.Second, true)
			w.updates()
			w.wakes(5, 5*time.Second, false)
			w.after(0, "rolling_back")
		},
		"a boot loop is no habit for its fix": func(w *world) {
			w.connects(0, true)
			w.now = w.now.Add(time.Hour)
			w.updates()
			w.connects(0, false)
			w.wakes(8, 5*time.Second, false)
			w.after(0, "rolling_back")
			w.start("3", Plan{})
			w.installs(0, "2", "3", "")
			w.wakes(5, 5*time.Second, false)
			w.after(0, "rolling_back")
		},
		"a deep sleeper that connects far more often is a boot loop": func(w *world) {
			w.wakes(6, time.Hour, false)
			w.updates()
			w.wakes(4, 5*time.Second, false)
			w.after(0, "rolling_back")
		},
		"a sleeper that wakes far more often only halts the rollout": func(w *world) {
			w.wakes(6, time.Hour, true)
			w.updates()
			w.wakes(4, 5*time.Second, true)
			w.after(0, "halted 1 [failed:1 waiting:3] device 0: woke 4 times after the update, and about every 1h0m1s before it")
		},
		"a sleeper that does not wake again halts the rollout": func(w *world) {
			w.wakes(6, time.Hour, true)
			w.updates()
			w.wakes(1, time.Second, true)
			w.after(2*time.Hour, "watching:1")
			w.after(3*time.Minute, "halted 1 [failed:1 waiting:3] device 0: disconnected for more than 2h2m")
		},
		"a steady device gets no allowance for how it was set up": func(w *world) {
			w.wakes(6, time.Second, false)
			w.connects(0, true)
			w.now = w.now.Add(time.Hour)
			w.updates()
			w.sleeps(0)
			w.wakes(4, 5*time.Second, true)
			w.after(0, "rolling_back")
		},
		"a steady device that says goodbye must come back within the grace": func(w *world) {
			w.connects(0, true)
			w.now = w.now.Add(time.Hour)
			w.updates()
			w.sleeps(0)
			w.after(3*time.Minute, "disconnected for more than 2m")
		},
		"a device that asks once a day passes": func(w *world) {
			w.Presence.Reported(w.org, "pump:0", w.now)
			w.now = w.now.Add(24 * time.Hour)
			require.OK(t, w.Presence.Write(w.t.Context()))
			w.start("2", Plan{})
			w.polls(0, "1", "2")
			require.OK(t, w.fetch(0, "2"))
			for range 2 {
				w.after(24*time.Hour, "running 1")
				w.polls(0, "2", "")
			}
			w.after(0, passed)
		},
	}
	for _, pause := range []time.Duration{2 * time.Second, 5 * time.Minute, 24 * time.Hour} {
		for name, properly := range map[string]bool{"a sleeper": true, "a sleeper without DISCONNECT": false} {
			all[name+" passes with a rhythm of "+pause.String()] = func(w *world) {
				w.wakes(4, pause, properly)
				w.updates()
				w.wakes(int(soak/(pause+time.Second))+2, pause, properly)
				w.after(0, passed)
			}
		}
	}
	play(t, all)
}
