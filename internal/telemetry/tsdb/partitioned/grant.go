package partitioned

import (
	"context"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/sleep"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

// A Grant lets a Writer append the events of one queue. It is valid until it is revoked, or control changes its leader.
type Grant struct {
	Org   auth.OrgID
	Queue int
	Token uint64
}

var errRevoked = errs.E(errs.Conflict, "another node records these events now")

// TakesWriters reports whether an organisation can have grants, which is true once none of its history is left to move.
func (d *Database) TakesWriters(id auth.OrgID) bool {
	o := d.org(id)
	if o.moved.Load() {
		return true
	}
	o.writing.Lock()
	defer o.writing.Unlock()
	cursor, err := d.cursorToAppend(o)
	return err == nil && cursor == tsdb.AllCopied
}

// Grant returns a new Grant. Check TakesWriters first. The queue must have no other writer until revoke has returned.
// From then on, any user of a partition sees everything that was written with the Grant.
func (d *Database) Grant(id auth.OrgID, queue int) (g Grant, revoke func()) {
	o := d.org(id)
	g = Grant{Org: id, Queue: queue, Token: newToken()}
	o.writers.Add(1)
	d.grants.Store(g, true)
	return g, func() {
		d.grants.Delete(g)
		// This fails only without a connection. The next one is a new admission, which knows no grants.
		_ = inParallel(d.links(), func(l *link) error {
			conn, err := l.open(d.life)
			if err != nil {
				return err
			}
			_, err = callRevoke.Call(d.life, conn, g)
			return err
		})
		o.cached.Store(false)
		o.writers.Add(-1)
	}
}

func (d *Database) checkGrant(_ context.Context, g Grant) (none, error) {
	if _, valid := d.grants.Load(g); !valid {
		return none{}, errRevoked
	}
	return none{}, nil
}

const reconnectEvery = 200 * time.Millisecond

// stayConnected follows the partitions' leaders while there is a grant, because a new leader must check it with control.
func (d *Database) stayConnected() {
	for sleep.For(d.life, sleep.Aligned(reconnectEvery)) {
		for range d.grants.Range {
			_ = inParallel(d.links(), func(l *link) error { // the writers report a partition that stays away
				_, err := l.connect(d.life)
				return err
			})
			break
		}
	}
}
