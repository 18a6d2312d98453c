package rollout

import (
	"testing"
	"time"
)

func TestWindow(t *testing.T) {
	for _, c := range []struct {
		window, at string
		open       bool
	}{
		{"Mon-Fri 22:00-04:00", "2027-01-02 03:59", true}, // a Saturday
		{"Mon-Fri 22:00-04:00", "2027-01-02 04:00", false},
		{"Mon-Fri 22:00-04:00", "2027-01-02 23:00", false},
		{"Mon-Fri 22:00-04:00", "2027-01-04 03:00", false},
		{"tue 1:00-2:00; FRIDAY-mon, We\t0:00 - 24:00", "2027-01-03 23:59", true},
		{"02:00-03:00 Europe/Berlin", "2027-01-02 01:30", true},
		{"02:00-03:00 Europe/Berlin", "2027-07-02 01:30", false},
	} {
		w, err := parseWindow(c.window)
		if at, _ := time.Parse(time.DateTime, c.at+":00"); err != nil || w.open(at) != c.open {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

func FuzzPlan(f *testing.F) {
	f.Add("5, 0.1%,100%", "2%", "2d", "Sat,Sun 22:00-04:00 UTC")
	f.Add("NaN%", "-1", "d", "25:00-1:00")
	f.Fuzz(func(t *testing.T, phases, failures, soak, window string) {
		p, err := Plan{Phases: phases, MaxFailures: failures, Soak: soak, Window: window}.WithDefaults().parse()
		if err != nil {
			return
		}
		p.window.open(time.Time{})
		if p.phases[0].ceil(7) < 1 || p.phases[len(p.phases)-1].ceil(7) != 7 || p.failures.floor(7) < 0 || p.soak < 0 {
			t.Errorf("accepted %+v", p)
		}
	})
}
