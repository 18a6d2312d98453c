package alarm

import (
	"math"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/series"
)

func TestWatch(t *testing.T) {
	none := math.NaN()
	for _, c := range []struct {
		rule   Rule
		values []float64 // one every ten seconds
		want   string    // X where the alarm stands afterwards
	}{
		{Rule{Above: new(30.0)}, []float64{30, 31, 32, 30}, ".XX."},
		{Rule{Below: new(0.0)}, []float64{0, -1, 0}, ".X."},
		{Rule{Below: new(2.0), Above: new(8.0)}, []float64{5, 1, 5, 9, 1}, ".X.XX"},
		{Rule{Above: new(30.0), Hysteresis: 2}, []float64{29, 31, 29, 28, 29}, ".XX.."},
		{Rule{Above: new(30.0), For: 20 * time.Second}, []float64{31, 31, 29, 31, 31, 31, 29}, ".....X."},
		{Rule{Above: new(30.0), For: 20 * time.Second}, []float64{31, none, none, none}, "..XX"},
		{Rule{Rate: new(10.0)}, []float64{100, 101, 103, 100, 100}, "..XX."},
		{Rule{Silent: 20 * time.Second}, []float64{1, none, none, none, 1}, "..XX."},
	} {
		var w watch
		got, standing := "", false
		for i, v := range c.values {
			now := time.Unix(1e9+int64(i)*10, 0)
			if !math.IsNaN(v) && w.observe(&c.rule, series.Reading{Time: now.UnixMilli(), Value: v}, now) || w.tick(&c.rule, now) {
				standing = !standing
			}
			if w.observe(&c.rule, series.Reading{Time: 1e11, Value: 1e6}, now) {
				t.Errorf("%s: a late reading counts", c.rule.Condition())
			}
			got += map[bool]string{false: ".", true: "X"}[standing]
		}
		if got != c.want {
			t.Errorf("%s, %v: %s, want %s", c.rule.Condition(), c.values, got, c.want)
		}
	}
}
