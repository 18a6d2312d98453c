package agent

import (
	"context"
	"fmt"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/keepmq/keepmq/internal/edge/link"
)

func TestTrial(t *testing.T) {
	v2, v3 := link.Version{ID: "b", Number: 2, Text: "host: false"}, link.Version{ID: "c", Number: 3, Text: "host: false"}
	order := func(s *supervisor, op string, v link.Version) {
		s.orders <- link.Request{Op: op, Version: v}
		time.Sleep(5 * time.Second)
	}
	for name, c := range map[string]struct {
		then func(*supervisor, *memDisk)
		want string // running, failed and why, after a restart
	}{
		"confirmed":   {func(s *supervisor, _ *memDisk) { order(s, link.OpConfirm, v2) }, "2 0 "},
		"unconfirmed": {func(*supervisor, *memDisk) { time.Sleep(time.Minute) }, "0 2 the device did not reach the server within 1m0s"},
		"stopped":     {func(*supervisor, *memDisk) {}, "0 0 "},
		"replaced": {func(s *supervisor, _ *memDisk) {
			order(s, link.OpConfigure, v3)
			order(s, link.OpConfirm, v2)
			order(s, link.OpConfirm, v3)
		}, "3 0 "},
		"disk fails": {func(s *supervisor, d *memDisk) {
			d.fail = func(int, string) error { return syscall.ENOSPC }
			order(s, link.OpConfirm, v2)
		}, "0 2 "},
	} {
		synctest.Test(t, func(t *testing.T) {
			d := newMemDisk()
			ctx, stop := context.WithCancel(t.Context())
			s := &supervisor{disk: d, log: quiet(), online: func() bool { return true }}
			s.open(ctx)
			go s.run(ctx)
			order(s, link.OpConfigure, v2)
			synctest.Wait()
			c.then(s, d)
			stop()
			synctest.Wait()
			d.fail = nil
			next := &supervisor{disk: d, log: quiet()}
			next.open(ctx)
			x := next.state.Load()
			if got := fmt.Sprint(x.Running.Number, x.Failed.Number, " ", x.Reason); !strings.HasPrefix(got, c.want) || x.Failed.ID != "" && !s.host.Load() {
				t.Errorf("%s: %q, want %q; host %v", name, got, c.want, s.host.Load())
			}
		})
	}
}

func TestRegression(t *testing.T) {
	type health = map[string]string
	for _, c := range []struct {
		before, now health
		back        bool
	}{
		{nil, health{"a": "dead"}, false},
		{health{"a": ""}, nil, false},
		{health{"a": ""}, health{"a": "", "new": "dead"}, false},
		{health{"a": "dead"}, health{"a": "dead"}, false},
		{health{"a": "", "b": ""}, health{"a": "", "b": "dead"}, true},
		{health{"a": ""}, health{"renamed": "dead"}, true},
	} {
		if err := regression(c.before, c.now); (err != nil) != c.back {
			t.Errorf("%v to %v: %v", c.before, c.now, err)
		}
	}
}
