package replay

import (
	"testing"
	"time"
)

func TestBurst(t *testing.T) {
	const ms = time.Millisecond
	began := time.Unix(1e9, 0)
	before, during := began.Add(-time.Hour), began.Add(ms)
	type message struct {
		after  time.Duration // the previous one
		topic  string
		stored time.Time
		replay bool
	}
	for name, tt := range map[string]struct {
		roundTrip time.Duration
		messages  []message
	}{
		"one for each topic":          {ms, []message{{ms, "a", before, true}, {ms, "b", before, true}, {ms, "a", during, false}}},
		"behind the backlog":          {ms, []message{{ms, "a", during, true}, {ms, "a", during, false}}},
		"a new topic repeats itself":  {ms, []message{{time.Second, "a", during, false}, {ms, "b", before, true}}},
		"after a pause":               {ms, []message{{ms, "a", before, true}, {3 * time.Second, "b", before, false}, {ms, "c", before, false}}},
		"a slow link":                 {0, []message{{700 * ms, "a", before, true}, {1400 * ms, "b", during, true}}},
		"the first packet comes late": {0, []message{{time.Minute, "a", before, false}}},
	} {
		b, now := Begin(began, tt.roundTrip), began
		for i, m := range tt.messages {
			now = now.Add(m.after)
			b.Heard(now)
			if got := b.IsReplay(m.topic, m.stored); got != m.replay {
				t.Errorf("%s: message %d is a replay: %v", name, i, got)
			}
		}
	}
}

func TestSlowAnswerIsNoPause(t *testing.T) {
	began := time.Unix(1e9, 0)
	b := Begin(began, time.Millisecond)
	b.Answered(began.Add(time.Minute))
	if !b.Heard(began.Add(time.Minute)) {
		t.Error("the receiver's delay has ended the burst")
	}
}

func TestBusyBurstEnds(t *testing.T) {
	began := time.Unix(1e9, 0)
	b := Begin(began, time.Millisecond)
	for age := time.Duration(0); age <= maxAge+time.Second; age += 100 * time.Millisecond {
		if open := b.Heard(began.Add(age)); open != (age <= maxAge) {
			t.Fatalf("open after %v: %v", age, open)
		}
	}
}
