package main

import (
	"io"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/base/testtier"
	"github.com/keepmq/keepmq/test/framework/server"
)

// TestHabits runs small fleets against the real server. A row fails unless all that was sent has arrived.
// The mixed fleet stands for the habits that it includes.
func TestHabits(t *testing.T) {
	testtier.Mark(t, testtier.Slow)
	peer, err := newKeepMQ(server.Program(t))
	require.OK(t, err)
	for name, measure := range map[string]string{
		"habit-mixed":        "delivery p99, ms",
		"habit-connecting":   "dial to PUBACK p99, ms",
		"habit-qos2-backend": "delivery p99, ms",
		"habit-retained":     "PUBACK p99, ms",
		"habit-zigbee2mqtt":  coreShare,
		"habit-series":       "whole series p99, ms",
		"habit-command":      "command's round trip p99, ms",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			rows, err := chooseRows(name + ".")
			require.OK(t, err)
			b := &bench{peers: []Peer{peer}, devices: 60, seed: 1, period: 100 * time.Millisecond, stderr: io.Discard}
			b.diskUse = func(string) (diskUse, error) { return diskUse{}, nil }
			var r Result
			if err := rows[0].run(t.Context(), b, &r); err != nil || r.Failed {
				t.Fatalf("%v, %v", err, r.Notes)
			}
			if len(r.values(measure)[peer.Name()]) != 1 {
				t.Errorf("%q is not among %v", measure, r.Measures)
			}
		})
	}
}

func TestDrawHabits(t *testing.T) {
	drawn := drawHabits(mixedHabits, 60, 1)
	for _, h := range mixedHabits {
		if !slices.Contains(drawn, h) {
			t.Errorf("no device of TestHabits has the habit %+v", h)
		}
	}
	if !slices.Equal(drawn, drawHabits(mixedHabits, 60, 1)) {
		t.Error("the same seed gives another fleet")
	}
	if slices.Equal(drawn, drawHabits(mixedHabits, 60, 2)) {
		t.Error("another seed gives the same fleet")
	}
}

// TestSchedule checks that both paces have one report a period, and that only the timer is regular.
func TestSchedule(t *testing.T) {
	const devices = 5000
	for _, random := range []bool{false, true} {
		f := newSensors(t.Context())
		defer f.close()
		for range devices {
			f.add(habit{random: random}, nil, deviceTopic)
		}
		first := f.schedule(reportEvery)
		if len(first) != devices {
			t.Errorf("random %v: the first period has %d reports", random, len(first))
		}
		for range 3 {
			later := f.schedule(reportEvery)
			if len(later) < devices*95/100 || len(later) > devices*105/100 {
				t.Errorf("random %v: a period has %d reports", random, len(later))
			}
			if repeats := slices.Equal(first, later); repeats == random {
				t.Errorf("random %v: a period repeats the first: %v", random, repeats)
			}
		}
	}
}

func TestHabitRatios(t *testing.T) {
	result := func(name, measure string, value float64) Result {
		r := Result{Name: name}
		r.add(measure, "ours", value)
		return r
	}
	rows := []Result{
		result("habit-timer", coreShare, 10),
		result("habit-qos0", coreShare, 15),
		result("habit-connecting", cpuPerReport, 900),
		result("habit-cluster-timer", writtenDaily, 50),
		result("habit-cluster-qos0", writtenDaily, 100),
		result("habit-cluster-random", coreShare, 30), // its timer row lacks this measure
		result("connect", cpuPerConnect, 300),
	}
	addHabitRatios(rows)
	got := map[string]float64{}
	for _, r := range rows {
		for _, m := range r.Measures {
			if strings.Contains(m.Name, " / ") {
				got[r.Name+": "+m.Name] = m.Values["ours"][0]
			}
		}
	}
	want := map[string]float64{
		"habit-qos0: CPU / timer":                        1.5,
		"habit-connecting: CPU per report / row connect": 3,
		"habit-cluster-qos0: written / timer":            2,
	}
	if !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
