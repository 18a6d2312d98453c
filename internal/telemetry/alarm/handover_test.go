package alarm

import (
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/devices"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
)

func (w *world) handOver(source, to string, date time.Time) {
	w.t.Helper()
	n := devices.NewHandover{Device: records.SplitName(source), To: to, Date: date}
	require.OK(w.t, w.Devices.HandOver(w.t.Context(), w.admin, w.org, n, new(devices.HandoverResult)))
}

// startAgo sets the world's clock some time behind the registry's, by which a hand-over is made.
func (w *world) startAgo(d time.Duration) {
	w.second = float64((time.Now().Add(-d).UnixMilli() - epoch) / 1000)
	w.recorder.Since = w.millis()
}

// An alarm stays with the customer in whose time it was raised. The next one can neither list, get nor acknowledge it.
func TestAlarmsOfAHandedOverDevice(t *testing.T) {
	t.Parallel()
	w, ctx := newWorld(t, records.ProfileIoT2), t.Context()
	w.startAgo(time.Hour)
	w.group("former", "fridge:a")
	w.group("next")
	w.create(Rule{Above: new(8.0)})
	w.send("fridge:a", 21.5)
	w.want("fridge:a active")
	old := w.alarms()[0]
	w.handOver("fridge:a", "next", old.Raised.Add(time.Millisecond))
	w.want("fridge:a cleared")
	w.second += 2 * 3600
	w.pass(2)
	w.send("fridge:a", 33.5)
	w.want("fridge:a cleared", "fridge:a active")

	rights := []rbac.Permission{rbac.AlertRead, rbac.AlertWrite, rbac.EventReceive}
	former, next := w.key([]string{"former"}, rights...), w.key([]string{"next"}, rights...)
	for reading, a := range map[string]iam.Actor{"21.5": former, "33.5": next} {
		listed, _, err := w.List(ctx, a, w.org, Filter{Cleared: true}, iam.Page{Limit: 10})
		require.OK(t, err)
		stood, _, err := w.During(ctx, a, w.org, time.Unix(0, 0), time.Now().AddDate(1, 0, 0), func(string) bool { return true })
		require.OK(t, err)
		for _, all := range [][]Alarm{listed, stood} {
			if len(all) != 1 || !strings.Contains(all[0].Summary, reading) {
				t.Errorf("want only the alarm at %s, got %+v", reading, all)
			}
		}
	}
	_, notGot := w.Get(ctx, next, w.org, old.ID)
	_, notAcknowledged := w.Acknowledge(ctx, next, w.org, old.ID, "")
	if errs.CodeOf(notGot) != errs.NotFound || errs.CodeOf(notAcknowledged) != errs.NotFound {
		t.Errorf("the next customer gets %v and %v for the former one's alarm", notGot, notAcknowledged)
	}
}

func TestLateReadingsOfAFormerCustomer(t *testing.T) {
	t.Parallel()
	w := newWorld(t, records.ProfileIoT2)
	w.startAgo(3 * time.Hour)
	w.group("next")
	w.create(Rule{Above: new(8.0)})
	w.second += 3*3600 + 1200
	now := w.second
	w.handOver("fridge:a", "next", time.UnixMilli(w.millis()).Add(-35*time.Minute))
	w.upload("fridge:a", now, 0, 4, 60, 4, 50, 20, 40, 4, 30, 21, 20, 4)
	w.pass(30)
	w.wantTimes(now, 30, 20)
}
