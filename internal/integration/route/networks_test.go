package route

import (
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/keepmq/keepmq/internal/integration/route/delivery"
	"github.com/keepmq/keepmq/internal/notify/webhook"
)

// A route follows the networks that are allowed while it runs. So do its workers on other nodes, whose own guard allows none.
func TestNetworksChangeWhileRunning(t *testing.T) {
	for name, cluster := range map[string]bool{"single": false, "cluster": true} {
		t.Run(name, func(t *testing.T) {
			f := start(t)
			loopback := f.cfg.Guard.Allowed
			f.cfg.Guard = webhook.Guard{}
			if cluster {
				f.inCluster()
			}
			var added atomic.Pointer[[]netip.Prefix]
			added.Store(&loopback)
			config := f.cfg
			config.Guard.Added = func() []netip.Prefix { return *added.Load() }
			f.stop()
			f.run(config)
			allow := func(ranges []netip.Prefix) {
				added.Store(&ranges)
				f.cfg.Runner.Await(t.Context())
			}
			delivered := func(n uint64) func(delivery.Status) bool {
				return func(s delivery.Status) bool { return s.Delivered == n }
			}
			meter := f.divide(3)[2]
			f.create("out", f.toReceiver("site/#"))
			f.publish(meter, "1")
			f.await("out", delivered(1))

			allow(nil)
			f.publish(meter, "2")
			if s := f.await("out", in(delivery.Retrying)); !strings.Contains(s.Error, "not on the public internet") {
				t.Errorf("status %+v", s)
			}
			f.has("1")

			allow(loopback)
			f.await("out", delivered(2))
			f.has("1", "2")
		})
	}
}
