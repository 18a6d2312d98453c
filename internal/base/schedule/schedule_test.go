package schedule

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/require"
)

func mustParse(t *testing.T, s Spec) Schedule {
	t.Helper()
	x, err := Parse(s)
	require.OK(t, err)
	return x
}

func TestNext(t *testing.T) {
	const berlin = "Europe/Berlin"
	for name, c := range map[string]struct {
		spec        Spec
		after, want string
	}{
		"weekdays": {Spec{At: "18:00", Days: "Mon-Fri", Zone: berlin}, "2027-01-01 00:00", "01-01 18:00+01, 01-04 18:00+01"},
		"skipped time (Rundeck 6879, Home Assistant 6545)": {
			Spec{At: "2:30", Zone: berlin}, "2027-03-27 12:00", "03-28 03:00+02, 03-29 02:30+02"},
		"repeated time (node-cron 563)": {
			Spec{Cron: "30 2 * * *", Zone: berlin}, "2027-10-30 12:00", "10-31 02:30+02, 11-01 02:30+01"},
		"start within the repeated hour": {Spec{At: "02:30", Zone: berlin}, "2027-10-31 01:10", "11-01 02:30+01"},
		"no hour is lost (cron-plus 108)": {
			Spec{Cron: "30 * * * *", Zone: berlin}, "2027-10-31 00:00", "10-31 02:30+02, 10-31 02:30+01, 10-31 03:30+01"},
		"no drift (Action Scheduler 885)": {
			Spec{At: "08:00", Zone: "America/New_York"}, "2027-11-06 00:00", "11-06 08:00-04, 11-07 08:00-05"},
		"the weekday is the zone's (ThingsBoard 7225)": {Spec{At: "00:01", Days: "mon", Zone: berlin}, "2027-01-01 00:00", "01-04 00:01+01"},
		"short months (Dagster 17680)": {
			Spec{At: "06:00", Monthly: 30, Zone: "UTC"}, "2027-01-31 00:00", "02-28 06:00+00, 03-30 06:00+00, 04-30 06:00+00"},
		"far away (ThingsBoard 1049)":   {Spec{At: "12:00", Once: "2100-12-31", Zone: berlin}, "2027-01-01 00:00", "12-31 12:00+01, never"},
		"day or weekday":                {Spec{Cron: "0 0 2 * 7", Zone: "UTC"}, "2027-01-01 00:00", "01-02 00:00+00, 01-03 00:00+00"},
		"a step of days or a weekday":   {Spec{Cron: "0 8 */2 * mon", Zone: "UTC"}, "2027-01-02 00:00", "01-03 08:00+00, 01-04 08:00+00, 01-05 08:00+00"},
		"first Monday":                  {Spec{Cron: "0 8 * * mon#1", Zone: "UTC"}, "2027-01-01 00:00", "01-04 08:00+00, 02-01 08:00+00"},
		"every 60 minutes":              {Spec{Cron: "*/60 * * * *", Zone: "UTC"}, "2027-01-01 00:00", "01-01 01:00+00, 01-01 02:00+00"},
		"steps as long as their ranges": {Spec{Cron: "5-59/60,30/30 */24 */31 */12 *", Zone: "UTC"}, "2027-06-01 00:00", "01-01 00:05+00, 01-01 00:30+00"},
		"30 February":                   {Spec{Cron: "0 0 30 2 *", Zone: berlin}, "2027-01-01 00:00", "never"},
	} {
		at, _ := time.Parse("2006-01-02 15:04", c.after)
		for want := range strings.SplitSeq(c.want, ", ") {
			at = mustParse(t, c.spec).Next(at)
			if at.Format("01-02 15:04-07") != want && (want != "never" || !at.IsZero()) {
				t.Errorf("%s: got %v, want %s", name, at, want)
			}
		}
	}
}

// The reference is a clock that ticks each minute, and runs whatever it has newly passed.
func TestAgainstTickingClock(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 93))
	zones := []string{"Europe/Berlin", "America/Santiago", "Australia/Lord_Howe", "America/Havana", "Antarctica/Troll", "Africa/Cairo"}
	for range 300 {
		hour, minute := (22+random.IntN(6))%24, 15*random.IntN(4)
		spec := Spec{Cron: fmt.Sprintf("%d %d * * *", minute, hour), Zone: zones[random.IntN(len(zones))]}
		s := mustParse(t, spec)
		_, change := time.Date(2027+random.IntN(20), time.Month(1+random.IntN(9)), 1, 0, 0, 0, 0, s.zone).ZoneBounds()
		start := change.Add(-30 * time.Hour)
		passed, last := onWall(start), start
		for now := start; now.Before(change.Add(30 * time.Hour)); now = now.Add(time.Minute) {
			due := false
			for passed.Before(onWall(now)) {
				passed = passed.Add(time.Minute)
				due = due || passed.Hour() == hour && passed.Minute() == minute
			}
			if !due {
				continue
			}
			if !s.Next(last).Equal(now) || !s.Last(start, now.Add(time.Hour)).Equal(now) {
				t.Fatalf("%+v after %v: got %v, want %v", spec, last, s.Next(last), now)
			}
			last = now
		}
	}
}

func TestMistakes(t *testing.T) {
	for spec, field := range map[Spec]string{
		{At: "18:00"}:                           "zone",
		{At: "18:00", Zone: "+01:00"}:           "zone",
		{At: "18:00", Zone: "Local"}:            "zone",
		{At: "24:00"}:                           "at",
		{Days: "mon"}:                           "at",
		{At: "18:00", Days: "work"}:             "days",
		{At: "18:00", Days: "mon", Monthly: 1}:  "days",
		{At: "18:00", Monthly: 32}:              "monthly",
		{At: "18:00", Once: "2027-10-33"}:       "once", // ThingsBoard 7572
		{Cron: "0 0 18 * * *"}:                  "cron",
		{Cron: "*/90 * * * *"}:                  "cron",
		{Cron: "*/0 * * * *"}:                   "cron",
		{Cron: "0-99/60 * * * *"}:               "cron",
		{Cron: "@every 1s"}:                     "cron",
		{Cron: "CRON_TZ=Asia/Tokyo 0 18 * * *"}: "cron",
		{Cron: "0 18 * * *", At: "17:00"}:       "cron",
	} {
		if _, err := Parse(spec); err == nil || !strings.HasPrefix(errs.Message(err), field) {
			t.Errorf("%+v: %v", spec, err)
		}
	}
}

func FuzzParse(f *testing.F) {
	f.Add("", "", "", "*/5 2 L * fri#2", 0, uint32(1806195600))
	f.Add("02:30", "sat-mon", "", "", 0, uint32(1824944400))
	f.Add("2:00", "", "2040-12-31", "", 0, uint32(0))
	f.Fuzz(func(t *testing.T, at, days, once, cron string, monthly int, unix uint32) {
		s, err := Parse(Spec{At: at, Days: days, Once: once, Cron: cron, Monthly: monthly, Zone: "Europe/Berlin"})
		if err != nil {
			return
		}
		after := time.Unix(int64(unix), 0)
		next := s.Next(after)
		if !next.IsZero() && (!next.After(after) || !s.Next(next.Add(-time.Second)).Equal(next)) {
			t.Fatalf("after %v comes %v", after, next)
		}
	})
}
