package alarm

import (
	"slices"
	"strings"
	"testing"
	"time"

	"context"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
	"github.com/keepmq/keepmq/internal/telemetry/reading"
)

func (w *world) sendPart(label string, value float64) {
	w.t.Helper()
	w.second += 0.125
	w.record(named("fridge:a", "celsius"+label, untimed(w.second, value)))
}

func TestEachLabelHasItsOwnAlarm(t *testing.T) {
	t.Parallel()
	w := newWorld(t, records.ProfileIoT2)
	var fired []bool
	follow := func(_ context.Context, _ *store.Tx, _ auth.OrgID, _ string, all []Transition) error {
		fired = append(fired, all[0].Firing)
		return nil
	}
	w.OnTransition = follow
	w.sendPart("[room=hall]", 9) // from before the rule
	w.create(Rule{Above: new(8.0)})
	w.sendPart("", 4)
	w.want("fridge:a active")
	w.sendPart("[room=shed]", 12)
	w.restart(1)
	w.OnTransition = follow
	w.sendPart("", 4)
	w.sendPart("[room=hall]", 4)
	w.want("fridge:a cleared", "fridge:a active")
	if summary := w.alarms()[1].Summary; !strings.HasPrefix(summary, "celsius[room=shed] above 8") {
		t.Errorf("the summary is %q", summary)
	}
	if !require.Value(w.Standing(t.Context(), w.org)).Has("fridge:a R") {
		t.Error("the rule no longer stands")
	}
	w.sendPart("[room=shed]", 4)
	w.want("fridge:a cleared", "fridge:a cleared")
	if !slices.Equal(fired, []bool{true, false}) {
		t.Errorf("automations have seen %v", fired)
	}

	w.sendPart("[room=shed]", 12)
	require.OK(t, w.Delete(t.Context(), w.admin, w.org, "R"))
	w.pass(2)
	w.want("fridge:a cleared", "fridge:a cleared", "fridge:a cleared")
}

func TestDelaysOfLabelsSurviveARestart(t *testing.T) {
	t.Parallel()
	w := newWorld(t, records.ProfileIoT2)
	w.create(Rule{Above: new(8.0), For: 20 * time.Second})
	w.sendPart("[room=hall]", 9)
	w.sendPart("[room=shed]", 9)
	w.pass(10)
	w.sendPart("[room=hall]", 4)
	w.restart(0)
	w.pass(14)
	w.want("fridge:a active")
}

func TestEndedLabelIsNotSilent(t *testing.T) {
	t.Parallel()
	w := newWorld(t, records.ProfileIoT2)
	w.create(Rule{Silent: 5 * time.Second})
	w.sendPart("[event=new]", 4)
	w.pass(7)
	w.want("fridge:a active")
	last := untimed(w.second, 0)
	last[0].Text = reading.Continued
	w.record(named("fridge:a", "celsius[event=new]", last))
	w.pass(7)
	w.restart(1)
	w.pass(7)
	w.want("fridge:a cleared")
}

func TestBorrowerLearnsOfNewLabels(t *testing.T) {
	t.Parallel()
	l := newWorld(t, records.ProfileIoT2).newLeader()
	l.create(Rule{Above: new(8.0)})
	l.send("fridge:a", 4)
	for _, value := range []float64{9, 10, 4} {
		l.second++
		l.record(named("fridge:a", "celsius[id=7]", untimed(l.second, value)), func() {})
		l.send("fridge:a", 4)
	}
	l.want("fridge:a cleared")
}
