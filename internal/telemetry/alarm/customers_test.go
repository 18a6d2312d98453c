package alarm

import (
	"fmt"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/notify/alert"
)

// ThingsBoard 3368.
func TestCustomerHearsOfHerOwnDevices(t *testing.T) {
	o, ctx := newOffice(t), t.Context()
	ann := o.customer("ann", "member", alert.Now, "fridge:a")
	bob := o.customer("bob", rbac.Viewer, alert.Now, "fridge:b", "pump:c")
	o.contact("staff", alert.Contact{})
	o.edit(func(r *Rule) { r.Notify = []string{"staff"} })
	o.sendEach([]string{"fridge:a", "fridge:b", "pump:c"}, 9)
	require.OK(t, o.Alerts.Raise(ctx, alert.Alert{Org: o.org, Rule: "certificate.lockout"}))
	require.OK(t, o.Devices.ChangeGroupDevices(ctx, o.admin, o.org, "bob", nil, names("pump:c"))) // while its e-mail waits
	hers := o.wantMails("ann", "Frost alarm: R on fridge:a, celsius 9")[0]
	his := o.wantMails("bob", "Frost alarm: R on fridge:b, celsius 9")[0]
	if !strings.Contains(hers.Text, "/ack/") || strings.Contains(his.Text, "/ack/") {
		t.Errorf("only she may acknowledge:\n%s\n%s", hers.Text, his.Text)
	}

	id := path.Base(path.Dir(hers.Path("/ack/")))
	told, x := require.Value(o.Notifications(ctx, ann, o.org, id)), require.Value(o.Explain(ctx, ann, o.org, "R", "a"))
	if seen := fmt.Sprint(told, x, require.Value(o.Rules(ctx, ann, o.org))); len(told) != 1 || len(x.Contacts) != 1 || strings.Contains(seen, "staff") {
		t.Errorf("she sees other contacts: %s", seen)
	}
	_, err := o.Notifications(ctx, bob, o.org, id)
	o.wantCode(err, errs.NotFound)
	_, err = o.Explain(ctx, bob, o.org, "R", "fridge:a")
	o.wantCode(err, errs.NotFound)
	_, err = o.Alerts.Contacts(ctx, ann, o.org)
	o.wantCode(err, errs.Denied)

	o.exec(`DELETE FROM member WHERE person = 'ann'`)
	o.wantCode(o.AcknowledgeLinked(ctx, o.org, id, path.Base(hers.Path("/ack/")), ""), errs.NotFound)
	o.sendEach([]string{"fridge:a", "pump:c"}, 1)
	o.wantMails("ann")
	o.wantMails("bob")
}

func TestCustomerMutesHerOwnDevices(t *testing.T) {
	o, ctx := newOffice(t), t.Context()
	ann := o.customer("ann", "member", alert.Never, "fridge:a")
	bob := o.customer("bob", "member", alert.Never, "fridge:b")
	o.contact("staff", alert.Contact{})
	for _, m := range []Mute{{Source: "fridge:b"}, {Group: "bob"}} {
		m.Until = o.now().Add(time.Hour)
		_, err := o.Mute(ctx, ann, o.org, m)
		o.wantCode(err, errs.NotFound)
	}
	m := o.mute(ann, Mute{Rule: "R"}, time.Hour)
	o.sendEach([]string{"fridge:a", "fridge:b"}, 9)
	o.wantPosts("staff opened fridge:b")
	o.wantCode(o.Unmute(ctx, bob, o.org, m.ID), errs.NotFound)
	if all := require.Value(o.Mutes(ctx, bob, o.org)); len(all) != 0 {
		t.Errorf("%+v", all)
	}
	require.OK(t, o.Devices.ChangeGroupDevices(ctx, o.admin, o.org, "ann", nil, names("fridge:a")))
	o.wait(time.Minute)
	o.wantPosts("staff opened fridge:a")
}

func TestStormAmongCustomers(t *testing.T) {
	o := newOffice(t)
	all := o.fridges(60)
	o.customer("ann", "member", alert.Now, all[:30]...)
	o.customer("bob", "member", alert.Now, all[30])
	o.customer("cat", "member", alert.Daily, all[31:34]...)
	o.customer("dan", "member", alert.Now, "fridge:a")
	o.contact("staff", alert.Contact{})
	o.contact("boss", alert.Contact{})
	o.edit(func(r *Rule) { r.Escalate = []Step{{time.Hour, "boss"}} })
	o.sendEach(all[:1], 9)
	o.wantPosts("staff opened " + all[0])
	o.sendEach(all, 9)
	o.restart(10)
	o.pass(1)
	require.OK(t, o.Devices.ChangeGroupDevices(t.Context(), o.admin, o.org, "ann", nil, names(all[1:21]...))) // while her count waits
	count := o.wantMails("ann", "Frost alarm: R on fridge:f000000, celsius 9", "Frost alarm: R, 9 alarms")[1]
	if slices.ContainsFunc(all[1:21], func(source string) bool { return strings.Contains(count.Text, source) }) {
		t.Error(count.Text)
	}
	o.wantMails("bob", "Frost alarm: R on fridge:f000030, celsius 9")
	n := o.wantPosts("staff opened 59")[0].Data.Alarm
	o.wantRows(1, `alert WHERE id = '`+n.ID+`'`)
	if told := require.Value(o.Notifications(t.Context(), o.admin, o.org, o.alarms()[59].ID)); len(n.Devices) != maxSample || !told[len(told)-1].Bundled {
		t.Errorf("%+v, %+v", n, told)
	}

	o.sendEach(all[:31], 1)
	o.pass(1)
	o.wantMails("ann", "Frost alarm cleared: R on fridge:f000000, celsius 1", "Frost alarm cleared: R, 9 alarms")
	o.wantMails("bob", "Frost alarm cleared: R on fridge:f000030, celsius 1")
	o.wantPosts("staff resolved " + all[0])
	for range 2 { // the step, and its reminder
		o.wait(time.Hour)
		o.pass(10)
		o.wantPosts("boss opened 29")
	}
	require.OK(t, o.Delete(t.Context(), o.admin, o.org, "R"))
	o.wait(24 * time.Hour)
	o.wantPosts("staff resolved 59", "boss resolved 29")
	o.wantMails("cat", "Frost: 3 alerts of the last day")
	o.wantMails("dan")
	o.wantRows(0, `alarm_bundle`)
}

func TestFlappingIsBundled(t *testing.T) {
	o := newOffice(t)
	o.contact("cook", alert.Contact{Options: alert.Options{Where: `id = "a"`}, SkipCleared: true})
	for range 30 {
		o.send("fridge:a", 9)
		o.send("fridge:a", 1)
		o.pass(5)
	}
	o.wait(groupInterval)
	o.deliver()
	var alarms int64
	for _, p := range o.posts {
		alarms += max(p.Data.Alarm.Count, 1)
	}
	if alarms != 30 || len(o.posts) > customerBurst+2 {
		t.Errorf("%d messages count %d alarms", len(o.posts), alarms)
	}
}

// BenchmarkCustomersStorm raises and clears an alarm on each device, with 100 devices for a customer. Run it with -benchtime 100000x.
func BenchmarkCustomersStorm(b *testing.B) {
	o := newOffice(b)
	all := o.fridges(b.N)
	owned := make([][]string, max(b.N/100, 1))
	for i, source := range all {
		owned[i%len(owned)] = append(owned[i%len(owned)], source)
	}
	for i, sources := range owned {
		o.customer(fmt.Sprint("c", i), "member", alert.Now, sources...)
	}
	o.sendEach(all, 1)
	step := func(name string, fn func()) {
		began := time.Now()
		fn()
		b.ReportMetric(time.Since(began).Seconds(), "s/"+name)
	}
	step("raise", func() { o.sendEach(all, 9) })
	step("review", func() { o.pass(12) })
	step("mail", o.deliver)
	step("clear", func() { o.sendEach(all, 1) })
	step("end", func() { o.pass(10) })
	step("mail-end", o.deliver)
	most, least := 0, b.N
	for i := range owned {
		n := len(o.mails.All(fmt.Sprint("c", i, "@example.com")))
		most, least = max(most, n), min(least, n)
	}
	b.ReportMetric(float64(most), "most-mails")
	b.ReportMetric(float64(least), "fewest-mails")
}

func TestMuteDoesNotPassToANewGroup(t *testing.T) {
	o := newOffice(t)
	o.contact("staff", alert.Contact{})
	o.mute(o.customer("ann", "member", alert.Never, "fridge:a"), Mute{Rule: "R"}, time.Hour)
	o.mute(o.admin, Mute{Group: "ann"}, time.Hour)
	o.exec(`UPDATE resource_group SET created_at = $1`, o.now().UnixMicro()+1)
	o.send("fridge:a", 9)
	o.wantPosts("staff opened fridge:a")
}

func TestCustomersMuteEndsWithHerAccount(t *testing.T) {
	o := newOffice(t)
	o.contact("staff", alert.Contact{})
	o.mute(o.customer("ann", "member", alert.Never, "fridge:a"), Mute{Rule: "R"}, time.Hour)
	o.group("yard", "fridge:b")
	o.mute(o.key([]string{"yard"}, rbac.AlertWrite), Mute{Rule: "R"}, time.Hour)
	o.sendEach([]string{"fridge:a", "fridge:b"}, 9)
	o.wantPosts()
	o.exec(`DELETE FROM member WHERE person = 'ann'`)
	o.wait(time.Minute)
	o.wantPosts("staff opened fridge:a")
}
