package agent

import (
	"context"
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/keepmq/keepmq/internal/mqtt"
	"github.com/keepmq/keepmq/internal/mqtt/client"
)

const (
	deliveriesFile = "deliveries"
	markEvery      = time.Hour
	maxMarks       = 7 * 24
	markMargin     = time.Minute // for a slow CONNACK and a drifting clock
)

// deliveries says when the server got which readings, so that those from after a
// restored backup can be sent again.
type deliveries struct {
	Restore int64  `json:"restore"` // the last one that was dealt with
	Marks   []mark `json:"marks"`   // oldest first
}

// A mark says that the server had all readings up to Completed at Time.
type mark struct {
	Time      time.Time `json:"time"`
	Completed uint64    `json:"completed"`
}

// loadDeliveries starts over if the file is missing or damaged: no new reading depends on it.
func loadDeliveries(d disk) (v deliveries) {
	if b, err := readFile(d, deliveriesFile, maxPosition); err != nil || json.Unmarshal(b, &v) != nil {
		return deliveries{}
	}
	return v
}

// expired returns the last reading that is too old to be sent again.
func (v deliveries) expired() uint64 {
	if len(v.Marks) == 0 {
		return math.MaxUint64
	}
	return v.Marks[0].Completed
}

func (s *spool) saveDeliveries(v deliveries) error {
	b, err := json.Marshal(v)
	if err == nil {
		err = writeAtomic(s.disk, deliveriesFile, b)
	}
	if err == nil {
		s.delivered = v
	}
	return err
}

// markDelivered adds a mark if one is due.
func (s *spool) markDelivered(completed uint64) {
	v := s.delivered
	if n := len(v.Marks); n > 0 && time.Since(v.Marks[n-1].Time) >= markEvery {
		v.Marks = append(v.Marks[max(0, n-maxMarks):], mark{time.Now(), completed})
		_ = s.saveDeliveries(v) // without this mark, more is sent again
	}
}

// rewind goes back to the time of the backup if the server reports a new restore.
// It reports whether it has ended the connection, to start with a clean session.
func (u *uplink) rewind(ctx context.Context, c *client.Client) (rewound bool, err error) {
	var restore, age int64
	server := c.Server()
	value, _ := server.Properties.User(mqtt.RestoredProperty)
	v := u.spool.delivered
	switch n, _ := fmt.Sscan(value, &restore, &age); {
	case n != 2:
		return false, nil
	case len(v.Marks) == 0:
		// If the spool is new, an existing session belongs to a replaced computer. It may hold packet ids.
		inherited := server.SessionPresent && u.position.Completed == 0 && len(u.position.Received) == 0
		if inherited {
			c.Abort()
			if err := u.reset(ctx); err != nil {
				return true, err
			}
		}
		return inherited, u.spool.saveDeliveries(deliveries{restore, []mark{{time.Now(), u.position.floor()}}})
	case restore == v.Restore || restore == 0:
		return false, nil
	}
	backup := time.Now().Add(-time.Duration(age)*time.Second - markMargin)
	if i := slices.IndexFunc(v.Marks, func(m mark) bool { return m.Time.After(backup) }); i >= 0 {
		v.Marks = v.Marks[:max(i, 1)]
	}
	// The restored session may hold packet ids, and would drop readings that reuse them.
	c.Abort()
	if err := u.reset(ctx); err != nil {
		return true, err
	}
	p := position{Completed: min(v.Marks[len(v.Marks)-1].Completed, u.position.floor())}
	if err := u.spool.savePosition(p); err != nil {
		return true, err
	}
	u.log.Warn("uplink: the server was restored from a backup or a standby region; sending readings again", "readings", u.position.floor()-p.Completed)
	u.position, u.sent, v.Restore = p, p.Completed, restore
	return true, u.spool.saveDeliveries(v)
}
