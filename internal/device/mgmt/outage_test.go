package mgmt

import (
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/cluster/remoteengine/remotetest"
)

func TestEngineOutage(t *testing.T) {
	w := newWorld(t)
	a := w.connect(t, w.one)
	a.manage()
	host, client := remotetest.Away(t, w.engine)
	w.Engine = client
	w.run()
	r := a.initiate(Reboot)
	require.Eventually(t, waiting, "the request is sent", func() bool { return w.sends(t, r) == 1 })
	host.Up()
	w.move(time.Second)
	w.kick()
	a.expect("mgmt/initiate/device/reboot")
}
