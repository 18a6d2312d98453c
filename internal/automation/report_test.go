package automation

import (
	"bytes"
	"context"
	"encoding/csv"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/base/schedule"
	"github.com/keepmq/keepmq/internal/base/sleep"
	"github.com/keepmq/keepmq/internal/iam/iamtest"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/notify/alert"
	"github.com/keepmq/keepmq/internal/storage/store"
	"github.com/keepmq/keepmq/internal/telemetry/alarm"
	"github.com/keepmq/keepmq/internal/telemetry/dashboard"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

// monthly returns a report of a dashboard on which a1, a2 and r1 use 1, 10 and 100 an hour, and sets the clock before its time.
func (w *world) monthly(to ...string) Definition {
	w.at("04-01 05:00")
	var readings []tsdb.Reading
	for lamp, rate := range map[string]int{"a1": 1, "a2": 10, "r1": 100} {
		for hour := range 800 {
			at := w.now().Truncate(time.Hour).Add(time.Duration(hour-799) * time.Hour)
			name := tsdb.Name{Source: "lamp:" + lamp, Channel: "used"}
			readings = append(readings, tsdb.Reading{Name: name, Time: at.UnixMilli(), Value: float64(hour * rate)})
		}
	}
	require.Value(w.history.Store.Append(w.ctx(), w.org, readings, nil))
	require.Value(w.cfg.Dashboards.Create(w.ctx(), w.owner, w.org, dashboard.Definition{Name: "Use", Zone: "Europe/Berlin", Panels: []dashboard.Panel{
		{Kind: "consumption", Title: "Energy", Range: "today", Sources: []dashboard.PanelSource{{Type: "lamp", Channel: "used"}}},
		{Kind: "consumption", Title: "Sum", Step: "week", Sources: []dashboard.PanelSource{{Channel: "used", Combine: "sum"}}},
		{Kind: "gauge", Title: "Rival", Sources: []dashboard.PanelSource{{Device: "lamp:r1", Channel: "used"}}},
	}}, dashboard.Sharing{Audience: dashboard.Org}))
	return Definition{Name: "monthly", Spec: schedule.Spec{At: "06:00", Monthly: 1, Zone: "Europe/Berlin"}, Report: "Use", To: to}
}

func (w *world) contact(name string, options alert.Options) {
	c := alert.Contact{Org: w.org, Name: name, Format: alert.Email, Address: name + "@example.com", Gets: alert.GetsNamed, Options: options}
	require.OK(w.t, iamtest.Third(w.cfg.Alerts.CreateContact(w.ctx(), w.owner, c)))
	w.exec(`UPDATE contact SET consent = ''`)
	w.exec(`DELETE FROM alert_delivery`)
}

// sendMails returns when no e-mail waits any more.
func (w *world) sendMails() {
	ctx, stop := context.WithTimeout(w.t.Context(), time.Minute)
	var sending sync.WaitGroup
	defer sending.Wait()
	defer stop()
	sending.Go(func() { w.cfg.Alerts.Run(ctx) })
	for require.Value(store.Value[bool](w.ctx(), w.db, `SELECT EXISTS (SELECT 1 FROM alert_delivery WHERE state = 'waiting')`)) {
		if !sleep.For(ctx, 10*time.Millisecond) {
			w.t.Fatal("e-mails still wait")
		}
	}
}

// Metabase 27662: recipients see whatever the creator sees.
func TestReportHoldsWhatItsRecipientMaySee(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.member("ann", "viewer", "acme")
	w.contact("ann", alert.Options{})
	w.contact("all", alert.Options{})
	w.contact("grouped", alert.Options{Groups: []string{"acme"}})
	w.contact("narrow", alert.Options{Where: `id = "a1" or id = "a3"`})
	d := w.monthly("all", "ann", "grouped", "narrow")
	w.create(w.owner, d)
	bea := w.member("bea", "viewer", "acme")
	w.refused(iamtest.Second(w.Create(w.ctx(), bea, w.org, d)), "limited")
	d.To = nil
	w.create(bea, d)
	w.at("04-01 06:00")
	w.sendMails()
	w.matches(w.runs("monthly"), "done: 4 mailed")
	const hours = 31*24 - 1
	for to, rate := range map[string]int{"all": 111, "ann": 11, "bea": 11, "grouped": 11, "narrow": 1} {
		letter := w.mails.Next(t, to+"@example.com", 0)
		w.matches(letter.Subject, ".* report: Use, March 2035")
		w.matches(strings.ReplaceAll(letter.Text, ",", ""), fmt.Sprintf(`.*Energy Total: %d\s.*Sum Total: %[1]d\s.*`, rate*hours))
		file := string(letter.Files["1-Energy-2035-03.csv"])
		w.matches(file, fmt.Sprintf(`.*2035-03-25 00:00:00,2035-03-26 00:00:00,[\d,]*%d,.*`, 23*rate))
		if mayRival := to == "all"; strings.Contains(file, "r1") != mayRival || strings.Contains(letter.Text, "Rival") != mayRival {
			t.Errorf("%s gets\n%s\n%s", to, letter.Text, file)
		}
	}
	d.At, d.Zone = "00:30", "Asia/Tokyo"
	w.refused(iamtest.Second(w.Create(w.ctx(), w.owner, w.org, d)), "still the day before")
}

// Metabase 75303: without the right, the e-mail came without its files, and nobody learnt why.
func TestWaitingReportIsWithdrawn(t *testing.T) {
	t.Parallel()
	for reason, change := range map[string]func(*world){
		"may not see readings": func(w *world) { w.exec(`UPDATE member SET role = 'auditor' WHERE person = 'ann'`) },
		"owner was removed":    func(w *world) { w.exec(`DELETE FROM member WHERE person = 'max'`) },
		"unsubscribed":         func(w *world) { w.exec(`UPDATE contact SET consent = 'unsubscribed'`) },
		"paused":               func(w *world) { require.Value(w.Pause(w.ctx(), w.owner, w.org, "monthly")) },
		"restore":              func(w *world) { w.restored = w.now() },
	} {
		w := newWorld(t)
		w.member("ann", "viewer")
		w.contact("ann", alert.Options{})
		w.create(w.member("max", "member"), w.monthly("ann"))
		w.at("04-01 06:00")
		change(w)
		w.sendMails()
		w.at("04-01 06:06")
		w.matches(w.results("monthly"), ".{ann failed .*"+reason+".*")
		w.matches(fmt.Sprint(w.alerts(), len(w.mails.All("ann@example.com"))), "failed0")
	}
}

func TestReportListsTheAlarmsOfItsRecipient(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	require.Value(w.cfg.Devices.CreateDeviceType(w.ctx(), w.owner, records.DeviceType{Org: w.org, ID: "pump"}))
	require.OK(t, iamtest.Third(w.cfg.Devices.CreateDevice(w.ctx(), w.owner, records.Device{Org: w.org, Type: "pump", ID: "p1"})))
	w.member("ann", "viewer", "acme")
	w.contact("ann", alert.Options{})
	w.contact("all", alert.Options{})
	w.contact("grouped", alert.Options{Groups: []string{"rival"}})
	w.contact("narrow", alert.Options{Where: `id = "a2"`})
	d := w.monthly("all", "ann", "grouped", "narrow")
	require.Value(w.cfg.Dashboards.Create(w.ctx(), w.owner, w.org, dashboard.Definition{Name: "Lamps", Panels: []dashboard.Panel{
		{Kind: "table", Sources: []dashboard.PanelSource{{Type: "lamp", Channel: "used"}}},
	}}, dashboard.Sharing{Audience: dashboard.Org}))
	d.Report = "Lamps"
	w.create(w.owner, d)
	d.To = nil
	w.create(w.member("bea", "viewer", "rival"), d)

	berlin := require.Value(time.LoadLocation("Europe/Berlin"))
	micros := func(text string) int64 {
		if text == "" {
			return 0
		}
		return require.Value(time.ParseInLocation("2006-01-02 15:04", "2035-"+text, berlin)).UnixMicro()
	}
	for _, a := range []struct{ rule, device, raised, cleared string }{
		{"before", "lamp:a1", "02-20 00:00", "03-01 00:00"},
		{"standing", "lamp:a2", "02-21 00:00", ""},
		{"into", "lamp:a1", "02-28 23:00", "03-01 01:00"},
		{"=within", "lamp:r1", "03-10 08:00", "03-10 09:00"},
		{"elsewhere", "pump:p1", "03-11 08:00", "03-11 09:00"},
		{"beyond", "lamp:a1", "03-31 23:59", "04-01 02:00"},
		{"after", "lamp:a1", "04-01 00:00", ""},
	} {
		require.Value(w.cfg.Alarms.Create(w.ctx(), w.owner, w.org, alarm.Rule{Name: a.rule, Source: a.device, Channel: a.rule, Above: new(-15.0)}))
		now := time.Now().UnixMilli()
		reading := tsdb.Reading{Name: tsdb.Name{Source: a.device, Channel: a.rule}, Time: now, Arrived: now, Value: -4.5}
		require.OK(t, w.cfg.Alarms.Observe(w.ctx(), w.org, []tsdb.Reading{reading}))
		w.exec(`UPDATE alarm SET raised_at = $2, cleared_at = $3 WHERE rule = $1`, a.rule, micros(a.raised), micros(a.cleared))
	}
	w.exec(`DELETE FROM alert_delivery`)
	w.at("04-01 06:00")
	w.sendMails()
	for to, want := range map[string]string{
		"all": "standing into '=within beyond", "ann": "standing into beyond", "grouped": "'=within", "narrow": "standing", "bea": "'=within",
	} {
		letter := w.mails.Next(t, to+"@example.com", 0)
		var rules []string
		for _, row := range require.Value(csv.NewReader(bytes.NewReader(letter.Files["Alarms-2035-03.csv"])).ReadAll())[1:] {
			rules = append(rules, row[1])
			w.matches(row[3:5], `.* −15.* -4.5.`)
		}
		w.matches(strings.Join(rules, " "), want)
		w.matches(letter.Text, fmt.Sprintf(`.*Alarms, in this period: %d\s.*`, len(rules)))
		if strings.Contains(letter.Text, "standing, since 21 Feb 00:00, not cleared") != strings.Contains(want, "standing") {
			t.Errorf("%s gets\n%s", to, letter.Text)
		}
		summary := string(letter.Files["1-used-2035-03-summary.csv"])
		if strings.Contains(summary, "r1") != strings.Contains(want, "within") {
			t.Errorf("%s gets\n%s", to, summary)
		}
	}
}

func TestWeekdayReportsLeaveNoGap(t *testing.T) {
	t.Parallel()
	names := []string{"sun", "mon", "tue", "wed", "thu", "fri", "sat"}
	for set := range 1 << len(names) {
		var chosen []string
		for day, name := range names {
			if set>>day&1 == 1 {
				chosen = append(chosen, name)
			}
		}
		if len(chosen) < 2 {
			continue
		}
		d := Definition{Spec: schedule.Spec{Days: strings.Join(chosen, ",")}}
		covered := 0
		for _, name := range chosen {
			covered += d.daysCovered(time.Weekday(slices.Index(names, name)))
		}
		d.Period = dashboard.Day
		if covered != len(names) || d.daysCovered(time.Monday) != 1 {
			t.Errorf("%s: its reports cover %d days a week, and %d with a period", d.Days, covered, d.daysCovered(time.Monday))
		}
	}
}

// The clocks go forward on Sunday, 25 March 2035.
func TestMondaysReportHasTheWeekend(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.contact("all", alert.Options{})
	d := w.monthly("all")
	d.Monthly, d.Days = 0, "mon-fri"
	w.at("03-26 05:00")
	w.matches(w.create(w.owner, d).Action, `mail "Use" for the days since its last run to all`)
	for _, c := range []struct {
		due, period, stamp string
		hours              int
	}{
		{"03-26 06:00", "23 March 2035 to 25 March 2035", "2035-03-23-to-2035-03-25", 71},
		{"03-27 06:00", "26 March 2035", "2035-03-26", 24},
	} {
		seen := len(w.mails.All("all@example.com"))
		w.at(c.due)
		w.sendMails()
		letter := w.mails.Next(t, "all@example.com", seen)
		w.matches(letter.Subject, ".* report: Use, "+c.period)
		w.matches(letter.Text, fmt.Sprintf(`.* for %s, .*Energy, Total: %d\s.*`, c.period, 111*c.hours))
		w.matches(len(letter.Files["1-Energy-"+c.stamp+".csv"]) > 0, "true")
	}
}
