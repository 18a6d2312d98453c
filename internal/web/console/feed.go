package console

import (
	"bytes"
	"maps"
	"sync"
	"time"

	"github.com/keepmq/keepmq/internal/iam/access"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/mapping"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
	"github.com/keepmq/keepmq/internal/storage/engine"
	"github.com/keepmq/keepmq/internal/telemetry/mapper"
)

const (
	maxPending = 1000     // topics that wait for one browser
	maxPayload = 16 << 10 // bytes of a message that is looked into
)

// A feed receives for one browser. It keeps the newest message of each topic
// until the browser is ready for it, so a slow one misses values in between and
// costs a bounded amount of memory.
type feed struct {
	*engine.Signals
	// These are set before the first message; viewer only in an organisation with mappings.
	topics *mapping.Table
	viewer *mapper.Viewer
	only   string // the one device that it is for, as TYPE:ID, or ""

	mu      sync.Mutex        // guards what is below
	devices *access.DeviceSet // whose messages the browser may have; nil: all that arrive
	pending map[string]sample
	skipped int // messages for which there was no room
}

type sample struct {
	payload   []byte
	large     bool
	retain    bool
	undecoded string // why its type's decoder cannot read it
	at        time.Time
	from      auth.Principal
}

func newFeed() *feed { return &feed{Signals: engine.NewSignals(), pending: map[string]sample{}} }

// Deliver implements engine.Sink.
func (f *feed) Deliver(m *engine.Message, _ engine.Delivery) {
	if m.Replayed {
		return
	}
	s := sample{at: time.Now(), from: m.From, retain: m.Retain}
	switch {
	case len(m.Payload) > maxPayload:
		s.large = true
	case m.From.PublishesAlarms(): // the Alarms page has the details
		s.payload = bytes.Clone(auth.WithoutAlarmDetails(m.Payload))
	default:
		s.payload = append([]byte(nil), m.Payload...)
	}
	name := m.Topic.String()
	f.mu.Lock()
	defer f.mu.Unlock()
	if !f.admits(name) {
		return
	}
	if _, ok := f.pending[name]; !ok && len(f.pending) >= maxPending {
		f.skipped++
		return
	}
	f.pending[name] = s
}

// limit restricts the feed to the messages of devices, and drops those of others that wait.
func (f *feed) limit(devices access.DeviceSet) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.devices = &devices
	maps.DeleteFunc(f.pending, func(name string, _ sample) bool { return !f.admits(name) })
}

// admits reports whether the browser may have a message on a topic. f.mu must be held.
func (f *feed) admits(text string) bool {
	name, err := topic.ParseName(text)
	if err != nil {
		return false
	}
	source := anyTopic
	if f.topics.IsStandard(name) {
		event, isEvent := f.topics.Event(name)
		if !isEvent {
			return false
		}
		source = event.Type + ":" + event.Device
	} else if f.viewer != nil {
		return f.admitsMapped(name)
	}
	return (f.only == "" || f.only == source) && (f.devices == nil || f.devices.Has(source))
}

// take returns what waits, oldest first, and how many messages were passed over.
func (f *feed) take() (waiting map[string]sample, skipped int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	waiting, skipped = f.pending, f.skipped
	f.pending, f.skipped = map[string]sample{}, 0
	return waiting, skipped
}
