package delivery

import (
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
)

var errSuperseded = errs.E(errs.Conflict, "a promoted standby or a restored copy of this server has taken over the destination; "+
	"to deliver from here again, stop that server, and then disable and enable the route")

// epochOf returns the epoch of a backlog. restored is the time of the last restore or promotion, or zero.
func epochOf(m mark, restored time.Time) string {
	if restored.IsZero() {
		return m.random
	}
	return m.random + "-" + strconv.FormatInt(restored.UnixMicro(), 36)
}

// restoredIn returns the time in an epoch, in Unix microseconds, or 0.
func restoredIn(epoch string) int64 {
	_, digits, _ := strings.Cut(epoch, "-")
	micros, _ := strconv.ParseInt(digits, 36, 64) // without digits, it is 0
	return micros
}

// isSuperseded reports whether the last known position shows that a server of a later epoch has written to the destination after this job.
// A job that was changed or restored takes the destination over instead, so a wrong clock cannot stop it.
func (w *worker) isSuperseded() bool {
	l := &w.commits
	if l.Epoch != w.epoch || !sameSettings(l.Version, w.version) || len(l.Commits) == 0 {
		return false
	}
	takenOver := slices.ContainsFunc(l.Commits, func(c commit) bool { return c.Number == w.committed.Retried })
	return !takenOver && restoredIn(w.committed.Epoch) > restoredIn(w.epoch)
}
