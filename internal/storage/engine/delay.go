package engine

import "time"

// Delay returns how long a message was under way in routes before the engine took it, or 0.
func (m *Message) Delay() time.Duration {
	first, ok := m.Properties.FirstReceived()
	if !ok {
		return 0
	}
	return max(time.UnixMilli(m.Received).Sub(first), 0)
}

// FirstReceived returns when a message reached the server, also if a route has published it again since.
// Nanoseconds then keep the messages of one millisecond apart.
func (m *Message) FirstReceived() time.Time { return time.UnixMilli(m.Received).Add(-m.Delay()) }
