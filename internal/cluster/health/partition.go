package health

import "fmt"

// A Partition is a share of an organisation's messages, with its load.
type Partition struct {
	Org        string `json:"org"`
	Number     int    `json:"partition"`
	Group      int    `json:"group" doc:"The message group that stores it; 0 on a single server."`
	State      string `json:"state" doc:"up, paused or unreachable. Nothing else is known of an unreachable one."`
	Rate       int64  `json:"messages_per_second" doc:"Published over the last seconds."`
	ByteRate   int64  `json:"bytes_per_second" doc:"Of their payloads."`
	Sessions   int64  `json:"sessions" doc:"The persistent sessions whose home it is."`
	Queued     int64  `json:"queued" doc:"Messages in queues, apart from those of routes."`
	Retained   int64  `json:"retained"`
	HotKey     string `json:"hot_key,omitempty" doc:"With hot_percent: the key, or absent for topics without one."`
	KeyHidden  bool   `json:"key_hidden,omitempty" doc:"The key is left out, because the caller may not receive the organisation's events."`
	HotPercent int    `json:"hot_percent,omitempty" doc:"If one key makes the partition hot: its share of a sample of the messages."`
}

// Paused is the state of a partition while its organisation's partitions change.
const Paused = "paused"

// Hot says what makes the partition hot, or returns "".
func (p Partition) Hot() string {
	switch {
	case p.HotPercent == 0:
		return ""
	case p.KeyHidden:
		return fmt.Sprintf("a key that you may not see, about %d%%", p.HotPercent)
	case p.HotKey == "":
		return fmt.Sprintf("topics without a key, about %d%%", p.HotPercent)
	}
	return fmt.Sprintf("key %q, about %d%%", p.HotKey, p.HotPercent)
}

// LeaderOf returns the node that leads a partition, or 0.
func (c Cluster) LeaderOf(p Partition) uint64 {
	if p.Group >= len(c.Groups) {
		return 0
	}
	return c.Groups[p.Group].Leader
}
