package node

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/keepmq/keepmq/internal/cluster/health"
	"github.com/keepmq/keepmq/internal/notify/alert"
)

func TestStandbyAlert(t *testing.T) {
	for name, c := range map[string]struct {
		standby *health.Standby
		want    int
	}{
		"none":             {nil, 0},
		"in step":          {&health.Standby{LagSeconds: new(0.5)}, 0},
		"behind":           {&health.Standby{LagSeconds: new(31.0)}, 2},
		"never heard of":   {&health.Standby{Nodes: []health.Node{{State: health.Unreachable}}}, 2},
		"first copy":       {&health.Standby{Nodes: []health.Node{{State: health.Joining}}}, 0},
		"no room for that": {&health.Standby{Nodes: []health.Node{{State: health.Joining}}, Lacks: []int{1}}, 2},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), 90*time.Minute)
			defer cancel()
			raised := 0
			resolved := 0
			resolve := func(context.Context) error {
				resolved++
				return nil
			}
			watchStandby(ctx, func() health.Cluster { return health.Cluster{Standby: c.standby} }, func(context.Context, alert.Alert) { raised++ }, resolve)
			if want := name == "none" || name == "in step"; (resolved == 1) != want {
				t.Errorf("%s: resolved %d times", name, resolved)
			}
			if raised != c.want {
				t.Errorf("%s: %d alerts, want %d", name, raised, c.want)
			}
		})
	}
}
