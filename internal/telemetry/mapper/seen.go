package mapper

import (
	"maps"
	"strings"
	"sync"

	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// Bounds of the topics that are remembered for suggestions.
const (
	maxSeen      = 2000    // of one organisation
	maxSeenTotal = 100_000 // of the server
	maxSeenTopic = 200     // bytes
)

// A publisher holds the names under which a client has connected. One of them is often its device's ID.
type publisher struct {
	user, client string
	saysPresence bool // the topic's retained message is online or offline
}

// seenTopics is a sample of the topics that were published on since the server started.
type seenTopics struct {
	mu    sync.Mutex // guards the fields below
	byOrg map[auth.OrgID]map[string]publisher
	total int
}

// Seen notes that a client has published on a topic. It does not wait.
func (s *Service) Seen(who auth.Principal, client, topic string) {
	fixed := strings.HasPrefix(topic, "iot-2/") || strings.HasPrefix(topic, "iotdevice-1/") || strings.HasPrefix(topic, "$")
	if fixed || topic == "" || len(topic) > maxSeenTopic {
		return
	}
	t := &s.seen
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.byOrg == nil {
		t.byOrg = map[auth.OrgID]map[string]publisher{}
	}
	topics := t.byOrg[who.Org]
	if topics == nil {
		topics = map[string]publisher{}
		t.byOrg[who.Org] = topics
	}
	if _, known := topics[topic]; known {
		return
	}
	if len(topics) >= maxSeen || t.total >= maxSeenTotal {
		for other := range topics { // evict any one, so that new topics always get in
			delete(topics, other)
			t.total--
			break
		}
	}
	if len(client) > maxSeenTopic {
		client = ""
	}
	topics[topic] = publisher{user: who.ID, client: client}
	t.total++
}

// of returns a copy of an organisation's sample.
func (t *seenTopics) of(org auth.OrgID) map[string]publisher {
	t.mu.Lock()
	defer t.mu.Unlock()
	all := make(map[string]publisher, len(t.byOrg[org]))
	maps.Copy(all, t.byOrg[org])
	return all
}
