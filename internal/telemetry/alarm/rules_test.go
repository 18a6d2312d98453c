package alarm

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/notify/alert"
	"github.com/keepmq/keepmq/internal/storage/sealed"
	"github.com/keepmq/keepmq/internal/storage/store"
	"github.com/keepmq/keepmq/internal/telemetry/history"
	"github.com/keepmq/keepmq/internal/telemetry/reading"
)

func TestNewRuleJudgesTheCurrentValue(t *testing.T) {
	w := newWorld(t, records.ProfilePlain)
	w.send("warm", 20)
	w.load("warm", 50, 5)
	w.send("cold", 5)
	w.load("imported", 0, 20)
	w.pass(60)
	w.create(Rule{Above: new(8.0)})
	w.want("warm active")
	w.create(Rule{Name: "delayed", Above: new(8.0), For: 30 * time.Second})
	w.pass(1)
	w.create(Rule{Name: "silent", Source: "cold", Silent: 30 * time.Second})
	w.pass(1)
	w.want("warm active", "warm active", "cold active")
}

// Readings are judged before they are stored. A rule that is made in between sees them too.
func TestNewRuleDuringABatch(t *testing.T) {
	w := newWorld(t, records.ProfilePlain)
	w.send("cooling", 20)
	w.send("warming", 5)
	w.second++
	batch := append(named("cooling", "celsius", untimed(w.second, 5)), named("warming", "celsius", untimed(w.second, 20))...)
	require.OK(t, w.Observe(t.Context(), w.org, batch))
	w.create(Rule{Above: new(8.0)})
	w.store(batch)
	w.want("warming active")
}

func TestJumpOverTheRangeIsANewAlarm(t *testing.T) {
	t.Parallel()
	w := newWorld(t, records.ProfileIoT2)
	w.create(Rule{Below: new(2.0), Above: new(8.0), Hysteresis: 1})
	w.send("fridge:a", 9)
	require.Value(w.Acknowledge(t.Context(), w.admin, w.org, w.alarms()[0].ID, ""))
	w.send("fridge:a", 7.5)
	w.restart(1)
	w.want("fridge:a acknowledged")

	// The server crashes before the history has the reading, so it is judged twice.
	w.second++
	burst := named("fridge:a", "celsius", untimed(w.second, 0.1))
	require.OK(t, w.Observe(t.Context(), w.org, burst))
	w.restart(1)
	w.record(burst)
	w.send("fridge:a", 0.2)
	w.want("fridge:a cleared", "fridge:a active")
	if all := w.alarms(); all[0].Reason != reasonCrossed || !strings.Contains(all[1].Summary, "0.1") {
		t.Errorf("%+v", all)
	}

	l := w.newLeader()
	l.send("fridge:a", 0.3)
	l.send("fridge:a", 9)
	w.want("fridge:a cleared", "fridge:a cleared", "fridge:a active")
}

func TestEdit(t *testing.T) {
	w := newWorld(t, records.ProfileIoT2)
	w.create(Rule{Above: new(8.0)})
	w.send("fridge:a", 9)
	w.send("fridge:b", 20)
	w.send("pump:c", 7)
	require.Value(w.Acknowledge(t.Context(), w.admin, w.org, w.alarms()[1].ID, ""))
	w.edit(func(r *Rule) { r.Above = new(10.0) })
	w.want("fridge:a cleared", "fridge:b acknowledged")
	w.edit(func(r *Rule) { r.Above, r.Type = new(6.0), "pump" })
	w.want("fridge:a cleared", "fridge:b cleared", "pump:c active")
	w.edit(func(r *Rule) { r.Above, r.Silent = nil, 5*time.Second })
	w.pass(5)
	w.want("fridge:a cleared", "fridge:b cleared", "pump:c cleared", "pump:c active")
	w.edit(func(r *Rule) { r.Silent = time.Hour })
	for i, want := range []string{reasonEdited, reasonNotCovered, reasonEdited, reasonEdited} {
		if got := w.alarms()[i].Reason; got != want {
			t.Errorf("alarm %d cleared because %q, want %q", i, got, want)
		}
	}

	var audited []string
	require.OK(t, sealed.Unseal(t.Context(), w.DB))
	require.OK(t, w.DB.View(store.ForAll(t.Context()), func(tx *store.Tx) (err error) {
		audited, err = store.Column[string](t.Context(), tx, `SELECT record FROM audit_event WHERE record LIKE '%alarm.update%' ORDER BY seq`)
		return err
	}))
	if len(audited) != 4 || !strings.Contains(audited[0], "celsius above 8") || !strings.Contains(audited[0], "celsius above 10") {
		t.Errorf("audit: %s", audited)
	}
}

func TestBadRules(t *testing.T) {
	w := newWorld(t, records.ProfileIoT2)
	w.create(Rule{Above: new(8.0)})
	for want, edit := range map[string]func(*Rule){
		"give one condition":         func(r *Rule) { r.Equals = "ON" },
		"at most one of device":      func(r *Rule) { r.Type, r.Source = "pump", "a" },
		`there is no type "freezer"`: func(r *Rule) { r.Type = "freezer" },
		`there is no group "hall"`:   func(r *Rule) { r.Group = "hall" },
		"one line":                   func(r *Rule) { r.Group = "a\x00" },
		"at most 100 bytes":          func(r *Rule) { r.Above, r.Equals = nil, strings.Repeat("ö", 51) },
		"takes no hysteresis":        func(r *Rule) { r.Above, r.Equals, r.Hysteresis = nil, "ON", 1 },
	} {
		_, err := w.Update(t.Context(), w.admin, w.org, "R", edit)
		if !strings.Contains(errs.Message(err), want) {
			t.Errorf("%v, want %s", err, want)
		}
	}
	if r := require.Value(w.Rules(t.Context(), w.admin, w.org))[0]; r.Condition() != "celsius above 8" || r.Scope() != "all" {
		t.Errorf("the rule became %+v", r)
	}
}

func TestRuleForAGroup(t *testing.T) {
	w, ctx := newWorld(t, records.ProfileIoT2), t.Context()
	w.group("hall", "fridge:a", "pump:c")
	w.create(Rule{Group: "hall", Above: new(8.0)})
	w.send("fridge:a", 20)
	w.send("fridge:b", 20)
	w.want("fridge:a active")
	require.OK(t, w.Devices.ChangeGroupDevices(ctx, w.admin, w.org, "hall", names("fridge:b"), names("fridge:a", "pump:c")))
	w.send("pump:c", 20) // before the board has noticed
	w.pass(3)
	w.want("fridge:a cleared", "fridge:b active")
	require.OK(t, w.Devices.DeleteGroup(ctx, w.admin, w.org, "hall"))
	w.pass(3)
	w.send("fridge:a", 21)
	w.want("fridge:a cleared", "fridge:b cleared")
	if got := require.Value(w.Rules(ctx, w.admin, w.org))[0].Warning; !strings.Contains(got, `its group "hall" was deleted`) {
		t.Errorf("warning: %q", got)
	}
	w.edit(func(r *Rule) { r.Severity = alert.High })
}

func TestWhatOthersSeeOfRules(t *testing.T) {
	w, ctx := newWorld(t, records.ProfileIoT2), t.Context()
	w.group("hall", "fridge:a")
	w.group("yard", "pump:c")
	w.group("both", "fridge:a", "pump:c")
	created := []Rule{
		{Name: "all"},
		{Name: "fridges", Type: "fridge"},
		{Name: "pumps", Type: "pump"},
		{Name: "hall", Group: "hall"},
		{Name: "yard", Group: "yard"},
		{Name: "shared", Group: "both"},
	}
	for _, r := range created {
		r.Channel, r.Equals = "state", "door ajar"
		w.create(r)
	}
	w.sendText("fridge:a", "Door Ajar")
	w.sendText("pump:c", "Door Ajar")

	limited := w.key([]string{"hall"}, rbac.AlertRead, rbac.AlertWrite, rbac.EventReceive, rbac.GroupRead)
	var got []string
	for _, r := range require.Value(w.Rules(ctx, limited, w.org)) {
		got = append(got, r.Name+": "+r.Scope())
	}
	if want := []string{"all: all", "fridges: type fridge", "hall: group hall", "shared: group (withheld)"}; !slices.Equal(got, want) {
		t.Errorf("%q, want %q", got, want)
	}
	for _, a := range w.alarms() {
		seen, err := w.Get(ctx, limited, w.org, a.ID)
		if (err == nil) != (a.Source == "fridge:a") || err == nil && seen.Summary != `state matching the rule; the reading was "Door Ajar".` {
			t.Errorf("%s: %+v, %v", a.Source, seen, err)
		}
	}
	if _, err := w.Update(ctx, limited, w.org, "hall", func(*Rule) {}); errs.CodeOf(err) != errs.Denied {
		t.Errorf("a limited account edits: %v", err)
	}

	blind := w.key(nil, rbac.AlertRead, rbac.AlertWrite)
	alarms, _, err := w.List(ctx, blind, w.org, Filter{}, iam.Page{Limit: 100})
	require.OK(t, err)
	seen := fmt.Sprint(alarms, require.Value(w.Rules(ctx, blind, w.org)), require.Value(w.Alerts.Alerts(ctx, blind, w.org, "", "", 100)))
	if len(alarms) != 8 || strings.Contains(strings.ToLower(seen), "ajar") {
		t.Errorf("without event:receive: %s", seen)
	}
	if _, err := w.Update(ctx, blind, w.org, "hall", func(*Rule) {}); errs.CodeOf(err) != errs.Denied {
		t.Errorf("an account without event:receive edits: %v", err)
	}
}

// An auditor may read alarms and the audit log, but no readings.
func TestAuditLogHidesTheTextOfARule(t *testing.T) {
	w := newWorld(t, records.ProfilePlain)
	w.create(Rule{Channel: "state", Equals: "door ajar"})
	w.edit(func(r *Rule) { r.Equals = "lid ajar" })
	w.sendText("fridge", "lid ajar")
	ctx := store.ForOrg(t.Context(), string(w.org))
	var records []string
	require.OK(t, sealed.Unseal(t.Context(), w.DB))
	require.OK(t, w.DB.View(ctx, func(tx *store.Tx) (err error) {
		records, err = store.Column[string](ctx, tx, `SELECT record FROM audit_event WHERE org = $1`, w.org)
		return err
	}))
	if log := strings.Join(records, "\n"); !strings.Contains(log, "alarm.update") || strings.Contains(log, "ajar") {
		t.Errorf("the audit log:\n%s", log)
	}
}

func TestWarnings(t *testing.T) {
	w := newWorld(t, records.ProfileIoT2)
	w.send("fridge:a", 5)
	w.sendText("pump:c", "OFF")
	for i, c := range []struct {
		rule Rule
		want string
	}{
		{Rule{Channel: "celsius", Above: new(8.0)}, ""},
		{Rule{Channel: "celcius", Above: new(8.0)}, `no device has sent "celcius"; did you mean "celsius"?`},
		{Rule{Channel: "celsius", Type: "pump", Above: new(8.0)}, `no device of this type has sent "celsius"`},
		{Rule{Channel: "state", Above: new(0.0)}, "holds text"},
		{Rule{Channel: "state", Equals: "ON"}, ""},
		{Rule{Channel: "state", Silent: time.Hour}, ""},
		{Rule{Channel: "celsius", Equals: "OPEN"}, "holds numbers"},
		{Rule{Channel: "celsius", Equals: "true"}, ""},
	} {
		c.rule.Name = fmt.Sprint(i)
		if got := w.create(c.rule).Warning; !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%s: %q, want %q", c.rule.Condition(), got, c.want)
		}
	}
}

func TestOneAcknowledgement(t *testing.T) {
	w, ctx := newWorld(t, records.ProfilePlain), t.Context()
	w.create(Rule{Above: new(8.0)})
	w.send("fridge", 20)
	first := func() alert.Alert {
		return slices.MinFunc(require.Value(w.Alerts.Alerts(ctx, w.admin, w.org, "", "", 10)), byAge)
	}
	set := func(state string) { require.Value(w.Alerts.SetState(ctx, w.admin, w.org, first().ID, state)) }

	set(alert.Acknowledged)
	w.want("fridge acknowledged")
	set(alert.Open)
	w.want("fridge active")
	require.Value(w.Acknowledge(ctx, w.admin, w.org, w.alarms()[0].ID, ""))
	if a := first(); a.State != alert.Acknowledged || a.ChangedBy != w.alarms()[0].AcknowledgedBy {
		t.Errorf("%+v", a)
	}
	set(alert.Open)
	set(alert.Resolved)
	w.want("fridge acknowledged") // only a reading clears it

	// The alert of an earlier alarm neither changes nor swallows the next one.
	w.send("fridge", 5)
	set(alert.Open)
	w.send("fridge", 20)
	set(alert.Acknowledged)
	w.want("fridge cleared", "fridge active")
	if all := require.Value(w.Alerts.Alerts(ctx, w.admin, w.org, alert.Open, "", 10)); len(all) != 1 || all[0].Alarm != w.alarms()[1].ID {
		t.Errorf("%+v", all)
	}
}

func byAge(a, b alert.Alert) int { return strings.Compare(a.ID, b.ID) }

func TestPages(t *testing.T) {
	w, ctx := newWorld(t, records.ProfileIoT2), t.Context()
	w.create(Rule{Above: new(8.0)})
	for _, value := range []float64{20, 5, 20, 5, 20} {
		w.send("fridge:a", value)
		w.send("pump:c", value)
	}
	whole, next, err := w.List(ctx, w.admin, w.org, Filter{Cleared: true}, iam.Page{Limit: 6})
	if err != nil || len(whole) != 6 || next != "" || whole[1].State != Active || whole[2].State != Cleared {
		t.Fatalf("%+v, %q, %v", whole, next, err)
	}
	for limit := 1; limit < 6; limit++ {
		var paged []Alarm
		for p := (iam.Page{Limit: limit}); len(paged) < 10; {
			some, next, err := w.List(ctx, w.admin, w.org, Filter{Cleared: true}, p)
			require.OK(t, err)
			paged, p.After = append(paged, some...), next
			if next == "" {
				break
			}
		}
		if !reflect.DeepEqual(paged, whole) {
			t.Errorf("%d at a time: %+v", limit, paged)
		}
	}
	for _, name := range []string{"c", "pump:c"} {
		some, _, err := w.List(ctx, w.admin, w.org, Filter{Sources: []string{name}}, iam.Page{Limit: 6})
		if err != nil || len(some) != 1 || some[0].Source != "pump:c" {
			t.Errorf("%s: %+v, %v", name, some, err)
		}
	}
	for _, after := range []string{"x", "2.1.a", "0.x.a", "0.1.\x00"} {
		if _, _, err := w.List(ctx, w.admin, w.org, Filter{}, iam.Page{Limit: 1, After: after}); errs.CodeOf(err) != errs.Invalid {
			t.Errorf("after %q: %v", after, err)
		}
	}
}

func TestKindThatStopsARuleIsWarnedOf(t *testing.T) {
	w := newWorld(t, records.ProfileIoT2)
	w.Access.SetReferences(ruleReferences)
	w.send("fridge:a", 5)
	w.create(Rule{Name: "Hot", Above: new(8.0)})
	w.create(Rule{Name: "Quiet", Silent: time.Hour})
	w.create(Rule{Name: "Pump", Type: "pump", Above: new(8.0)})
	w.create(Rule{Name: "Open", Channel: "door", Equals: "open"})
	w.create(Rule{Name: "Item", Channel: "probes[0]", Rate: new(1.0)})
	for _, c := range []struct {
		channel string
		kind    reading.Kind
		want    string
	}{
		{"celsius", reading.KindNumber, ""},
		{"celsius", reading.KindText, `"celsius" would record only texts, which stops alarm rule "Hot";`},
		{"door", reading.KindText, ""},
		{"door", reading.KindCounter, `"door" would record only numbers, which stops alarm rule "Open";`},
		{"probes", reading.KindText, `stops alarm rule "Item"`},
	} {
		change := map[string]history.Display{c.channel: {Meaning: &reading.Meaning{Kind: c.kind}}}
		got := refusal(w.History.SetTypeDisplays(t.Context(), w.admin, w.org, "fridge", change))
		if !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%s as %s: %q, want %q", c.channel, c.kind, got, c.want)
		}
	}
	require.OK(t, w.Delete(t.Context(), w.admin, w.org, "Hot"))
	require.OK(t, w.describe("fridge", history.Display{Meaning: &reading.Meaning{Kind: reading.KindText}}, history.PastUnstated))
	if got := w.create(Rule{Name: "Cold", Below: new(0.0)}).Warning; !strings.Contains(got, "holds text") {
		t.Errorf("before the first text arrives, a rule has the warning %q", got)
	}
}
