package broker

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/mqtt"
	"github.com/keepmq/keepmq/internal/mqtt/quota"
)

// roomyOwner starts a broker that neither slows a flood down nor drops any of it.
func roomyOwner(t *testing.T) *world {
	return start(t, func(c *Config) { c.Limits = c.Limits.With(quota.ClientOutbound, 64<<20) })
}

// A flood is more than the sockets and the trunk's window hold.
const floodMessages = 100

func floodPayload(i int) string { return strings.Repeat(fmt.Sprintf("%5d", i), 20_000) }

// floodDeaf sends a flood through entry to a client that does not read.
func floodDeaf(owner, entry *world) (deaf, sender *client) {
	deaf, sender = newClient(entry.t, entry.dialSmall(), mqtt.V5), entry.connect(mqtt.V5, "sender", nil)
	deaf.send(hello(mqtt.V5, "deaf", willed(0)))
	expect[*mqtt.Connack](deaf)
	deaf.sub("flood", 0)
	sender.sub("will", 0)
	eventually(entry.t, "both nodes poll the clients", func() bool { return owner.polled() == 2 && entry.polled() == 2 })
	for i := range floodMessages {
		sender.send(pub("flood", floodPayload(i), 0, 0))
	}
	return deaf, sender
}

func TestRelayWaitsForASlowClientAlone(t *testing.T) {
	owner := roomyOwner(t)
	deaf, sender := floodDeaf(owner, entryTo(owner))
	sender.ping()
	for i := range floodMessages {
		deaf.receive("flood", floodPayload(i))
	}
	deaf.cut()
	sender.receive("will", "gone")
	sender.bye()
	eventually(t, "the owner has let both go", func() bool { return owner.b.Snapshot().Open == 0 })
}

func TestRelayCutsAClientThatNeverReads(t *testing.T) {
	owner := roomyOwner(t)
	entry := entryTo(owner, func(c *Config) { c.WriteTimeout = 100 * time.Millisecond })
	_, sender := floodDeaf(owner, entry)
	sender.receive("will", "gone")
	eventually(t, "the entry node has let it go", func() bool { return entry.polled() == 1 })
}
