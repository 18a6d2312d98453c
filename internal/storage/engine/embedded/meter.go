package embedded

import (
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/keepmq/keepmq/internal/mqtt/topic"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

const (
	meterPeriod = 5 * time.Second // at least
	sampleSize  = 256
)

// A meter measures the traffic of a partition, and keeps a uniform sample of its topics.
type meter struct {
	messages, bytes atomic.Int64 // in this period

	mu     sync.Mutex // guards the fields below
	sample []topic.Name
	began  time.Time
	last   engine.Traffic // of the period before
}

func (m *meter) count(message *engine.Message) {
	m.bytes.Add(int64(len(message.Payload)))
	place := rand.Int64N(m.messages.Add(1))
	if place >= sampleSize {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if len(m.sample) < sampleSize {
		m.sample = append(m.sample, message.Topic)
	} else {
		m.sample[place] = message.Topic
	}
}

// read returns the traffic of the last complete period, and ends the present one if it is long enough.
func (m *meter) read(layout engine.Layout, now time.Time) engine.Traffic {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.began.IsZero() {
		m.began = now
	}
	period := now.Sub(m.began)
	if period < meterPeriod {
		return m.last
	}
	m.last = engine.Traffic{
		Messages: float64(m.messages.Swap(0)) / period.Seconds(),
		Bytes:    float64(m.bytes.Swap(0)) / period.Seconds(),
	}
	counts := map[string]float64{}
	for _, name := range m.sample {
		key, _ := layout.KeyOf(name.String())
		counts[key]++
		if share := counts[key] / float64(len(m.sample)); share > m.last.TopShare {
			m.last.TopKey, m.last.TopShare = topic.Clip(key), share
		}
	}
	m.sample, m.began = nil, now
	return m.last
}
