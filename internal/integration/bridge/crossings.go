package bridge

import (
	"maps"
	"sync"

	"github.com/keepmq/keepmq/internal/mqtt/client"
)

// A crossings finds the two-way topics on which retained messages have passed each other while a bridge catches up.
//
// If both sides have changed such a topic, each stores the other's message last, and the two brokers swap their values.
// So the bridge afterwards sends this server's present value once more. That is the other broker's own, unless a
// local client has published since. The two brokers have no common clock that could say which was the newer one.
type crossings struct {
	mu     sync.Mutex          // guards the fields below
	latest map[uint64]exchange // by the digest of the local and the remote topic; nil: nothing is recorded
	found  map[string]bool     // the local topics whose messages have crossed; true if the incoming one was a deletion
}

// An exchange has the digests of the latest retained payloads of a topic in each direction, or 0 if there was none.
type exchange struct{ in, out uint64 }

// start begins to record. What an interrupted catch-up has recorded stays.
func (c *crossings) start() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.latest == nil {
		c.latest, c.found = map[uint64]exchange{}, map[string]bool{}
	}
}

// stop forgets all, and records no more.
func (c *crossings) stop() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.latest, c.found = nil, nil
}

// note records a retained message that is passed on. It was published on source, and has the receiver's topic by now.
func (c *crossings) note(source string, m *client.Message, leaves bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.latest == nil {
		return
	}
	local, remote := m.Topic, source
	if leaves {
		local, remote = source, m.Topic
	}
	key := topicDigest(local + "\x00" + remote)
	e, known := c.latest[key]
	if !known && len(c.latest) >= maxTracked {
		return
	}
	if leaves {
		e.out = nonZeroDigest(m.Payload)
	} else {
		e.in = nonZeroDigest(m.Payload)
	}
	c.latest[key] = e
	switch {
	case e.in == e.out:
		delete(c.found, local)
	case e.in != 0 && e.out != 0:
		c.found[local] = e.in == nonZeroDigest(nil)
	}
}

func nonZeroDigest(payload []byte) uint64 { return payloadDigest(payload) | 1 }

// topics returns a copy of found.
func (c *crossings) topics() map[string]bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return maps.Clone(c.found)
}
