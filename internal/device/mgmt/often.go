package mgmt

import (
	"sync"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
)

// A device may become managed, end that, or support something else as often at once,
// and once more in each such time. Every time is on the audit record, which a device
// must not be able to fill.
const (
	atOnce   = 20
	onceMore = time.Minute
)

// often knows which devices have changed lately.
type often struct {
	mu    sync.Mutex // guards until
	until map[Name]time.Time
}

// again notes a change of d, unless there were too many.
func (o *often) again(d Name, now time.Time) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	until := o.until[d]
	if until.Before(now) {
		until = now
	}
	if until.Sub(now) > (atOnce-1)*onceMore {
		return errs.E(errs.Conflict, "the device has changed its management settings too often; try again in %v", onceMore)
	}
	if o.until == nil {
		o.until = map[Name]time.Time{}
	}
	o.until[d] = until.Add(onceMore)
	return nil
}

// forget forgets who has changed long ago.
func (o *often) forget(now time.Time) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for d, until := range o.until {
		if until.Before(now) {
			delete(o.until, d)
		}
	}
}
