package mgmt

import (
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/ratelimit"
)

// A device may become managed, end that, or support something else as often at once,
// and once more in each such time. Every time is on the audit record, which a device
// must not be able to fill.
const (
	atOnce   = 20
	onceMore = time.Minute
)

// countChange notes a change of d, unless there were too many.
func (s *Service) countChange(d Name, now time.Time) error {
	if s.changes.Take(now, ratelimit.Bucket[Name]{Key: d, Every: onceMore, Burst: atOnce}) > 0 {
		return errs.E(errs.Conflict, "the device has changed its management settings too often; try again in %v", onceMore)
	}
	return nil
}
