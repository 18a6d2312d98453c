package presence

import (
	"slices"
	"strings"
	"time"
)

// A Session is one connection of a client.
type Session struct {
	Began  time.Time
	Ended  time.Time // zero: it is open, or its end was not seen
	Proper bool      // the client has ended it with a DISCONNECT
}

// Sessions returns the connections in a client's log, the oldest first. The log has room for about fifteen.
func Sessions(log string) (all []Session) {
	for _, line := range slices.Backward(readLog(log)) {
		if strings.HasPrefix(line.Message, connectedText) {
			all = append(all, Session{Began: line.At})
			continue
		}
		if len(all) > 0 && all[len(all)-1].Ended.IsZero() {
			last := &all[len(all)-1]
			last.Ended, last.Proper = line.At, strings.HasPrefix(line.Message, disconnectedText+ByClient)
		}
	}
	return all
}
