package alarm

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/selector"
	"github.com/keepmq/keepmq/internal/notify/alert"
	"github.com/keepmq/keepmq/internal/storage/store"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

// sendAll records a value for each of n topics.
func (w *world) sendAll(n int, value float64) {
	w.second += 0.125
	var batch []tsdb.Reading
	for i := range n {
		batch = append(batch, named(fmt.Sprintf("meter/%07d", i), "celsius", untimed(w.second, value))...)
		if len(batch) == 1000 || i == n-1 {
			w.record(batch)
			batch = nil
		}
	}
}

func (w *world) wantRows(want int, from string) {
	w.t.Helper()
	got := require.Value(store.Column[int](iam.ForOrg(w.t.Context(), w.org), w.DB, `SELECT COUNT(*) FROM `+from))[0]
	if got != want {
		w.t.Fatalf("%s has %d rows, want %d", from, got, want)
	}
}

func (w *world) wantAlarms(standing, all int) {
	w.t.Helper()
	w.wantRows(standing, `alarm WHERE cleared_at = 0`)
	w.wantRows(all, `alarm`)
	if got := require.Value(w.Standing(w.t.Context(), w.org)).Len(); got != standing {
		w.t.Fatalf("Standing has %d alarms, want %d", got, standing)
	}
}

func (w *world) wantStorm(state string, notifications int64, text string) {
	w.t.Helper()
	all := require.Value(w.Alerts.Alerts(w.t.Context(), w.admin, w.org, "", "", 100))
	if len(all) != 1 || all[0].State != state || all[0].Count != notifications || !strings.Contains(all[0].Summary, text) {
		w.t.Fatalf("alerts are %+v, want one that is %s, was sent %d times and says %q", all, state, notifications, text)
	}
}

func TestStorm(t *testing.T) {
	w := newWorld(t, records.ProfilePlain)
	w.create(Rule{Above: new(8.0)})
	w.sendAll(60, 9)
	w.restart(10)
	w.wantStorm(alert.Open, 1, "60 alarms")
	w.sendAll(61, 9)
	w.restart(10)
	w.wantStorm(alert.Open, 1, "60 alarms")
	w.restart(300)
	w.wantStorm(alert.Open, 2, "61 alarms")
	n, next, err := w.AcknowledgeAll(t.Context(), w.admin, w.org, Acknowledgement{Rule: "R", Comment: "power cut"})
	if n != 61 || next != "" || err != nil || w.alarms()[60].Comment != "power cut" {
		t.Fatal(n, next, err)
	}
	// Alertmanager 1195: alarms that clear do not have the others sent again.
	w.sendAll(30, 1)
	w.restart(300)
	w.wantStorm(alert.Acknowledged, 2, "61 alarms")
	w.wantAlarms(31, 61)
	// Alertmanager 1510: the end does not wait for the interval.
	w.sendAll(61, 1)
	w.pass(1)
	w.wantStorm(alert.Resolved, 2, "has ended")
	w.wantAlarms(0, 61)
	require.OK(t, w.publishRound(t.Context()))
	w.wantRows(61, `alarm WHERE published = 'active'`)
	require.OK(t, w.publishRound(t.Context()))
	w.second += 61
	require.OK(t, w.prune(iam.ForOrg(t.Context(), w.org), w.org, -11))
	w.wantAlarms(0, 50)
}

// Alertmanager 878: an end is never sent without its start.
func TestShortStorm(t *testing.T) {
	w := newWorld(t, records.ProfilePlain)
	w.create(Rule{Above: new(8.0)})
	w.sendAll(30, 9)
	w.sendAll(30, 1)
	w.pass(10)
	w.wantStorm(alert.Open, 1, "30 alarms")
	w.pass(1)
	w.wantStorm(alert.Resolved, 1, "30 alarms")
}

func TestRulesInBatches(t *testing.T) {
	w := newWorld(t, records.ProfilePlain)
	w.batch = 7
	w.sendAll(40, 9)
	w.create(Rule{Above: new(8.0), For: 10 * time.Second})
	w.pass(6)
	w.wantRows(40, `alarm_pending`)
	w.sendAll(40, 9)
	w.restart(0)
	w.pass(6)
	w.wantAlarms(40, 40)
	w.wantRows(0, `alarm_pending`)

	w.restart(1)
	w.sendAll(5, 1) // before the rule has loaded
	w.wantAlarms(35, 40)
	w.edit(func(r *Rule) { r.Above, r.For, r.Silent = nil, 0, 3*time.Second })
	w.restart(0)
	w.pass(5)
	w.wantAlarms(40, 80)

	require.OK(t, w.Delete(t.Context(), w.admin, w.org, "R"))
	w.wantAlarms(33, 80)
	w.restart(1)
	w.pass(1)
	w.wantAlarms(0, 80)
	w.wantRows(0, `alarm_cleanup`)
}

func TestRuleWithWhere(t *testing.T) {
	w := newWorld(t, records.ProfileIoT2)
	w.send("fridge:a", 9)
	w.create(Rule{Above: new(8.0), Where: `id != "b"`, Type: "fridge"})
	w.send("fridge:b", 9)
	w.pass(1)
	w.send("pump:c", 9)
	w.want("fridge:a active")
	w.edit(func(r *Rule) { r.Where = `id = "b"` })
	w.want("fridge:a cleared", "fridge:b active")
	_, err := w.Update(t.Context(), w.admin, w.org, "R", func(r *Rule) { r.Where = "id =" })
	if errs.CodeOf(err) != errs.Invalid {
		t.Fatal(err)
	}
}

func TestAcknowledgeAllWithinReach(t *testing.T) {
	w := newWorld(t, records.ProfileIoT2)
	w.group("hall", "fridge:a", "pump:c")
	w.create(Rule{Above: new(8.0)})
	for _, source := range []string{"fridge:a", "fridge:b", "pump:c"} {
		w.send(source, 9)
	}
	w.batch = 1
	key := w.key([]string{"hall"}, rbac.AlertRead, rbac.AlertWrite)
	_, _, err := w.AcknowledgeAll(t.Context(), key, w.org, Acknowledgement{Rule: "R", Devices: selector.Selector{Where: `id = "a"`}})
	if errs.CodeOf(err) != errs.Denied {
		t.Fatalf("a condition without device:read: %v", err)
	}
	_, _, err = w.AcknowledgeAll(t.Context(), key, w.org, Acknowledgement{Rule: "R", Devices: selector.Selector{Type: "fridge"}})
	require.OK(t, err)
	w.want("fridge:a acknowledged", "fridge:b active", "pump:c active")
	w.wantRows(1, `alert WHERE state = 'acknowledged'`)

	w.batch = 0 // so that the group counts as large
	all, _, err := w.List(t.Context(), key, w.org, Filter{}, iam.Page{Limit: 2})
	if err != nil || len(all) != 2 || all[1].Source != "fridge:a" {
		t.Fatal(all, err)
	}
}

// Stored format 14 has alarms that are not grouped in any number, and delays in the checkpoint.
func TestFormat14(t *testing.T) {
	w := newWorld(t, records.ProfilePlain)
	ctx := iam.ForOrg(t.Context(), w.org)
	exec := func(query string, args ...any) {
		require.OK(t, w.DB.Update(ctx, func(tx *store.Tx) error { return store.Exec(ctx, tx, query, args...) }))
	}
	r := w.create(Rule{Above: new(8.0), For: 10 * time.Second})
	w.pass(8)
	w.sendAll(60, 9)
	exec(`UPDATE alarm_checkpoint SET until_ms = $1`, w.millis())
	exec(`UPDATE alarm_checkpoint SET pending = $1`, string(require.Value(json.Marshal([]pendingRecord{
		{"R", r.version().UnixMicro(), "meter/0000000", epoch, ""},
	}))))
	require.OK(t, ConvertCheckpoints(ctx, w.DB))
	w.restart(0)
	w.pass(4)
	w.wantAlarms(1, 1)
	w.pass(8)
	exec(`UPDATE alarm SET grouped = FALSE`)
	w.sendAll(60, 1)
	w.wantAlarms(0, 60)
}
