// Package brokerlink connects a broker that has no store (a Front) to the process that has
// it (control, which runs a Hub).
//
// A front serves clients only while it holds a lease. It gets the lease together with all
// changes of grants, so a revocation either reaches it or the lease runs out within a
// second, and its clients are paused. It receives the server's TLS keys and, unless it is storeless,
// the keys of messages. It gets no other secret.
//
// The package neither opens nor authenticates connections.
package brokerlink

import (
	"context"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/cluster/rpc"
)

const (
	leaseTime   = 800 * time.Millisecond // from sending a ping that is answered
	pingHold    = 100 * time.Millisecond // the longest that control holds a ping while nothing changes
	redialPause = 50 * time.Millisecond
	callTimeout = 10 * time.Second
	// holdTime is how long a request about a new client waits for a lease.
	holdTime = 6 * time.Second
	// applyTime is how long after a change the broker may still be applying it.
	applyTime = 2 * time.Second
	// relinkTime is how long the clients of a front without a link count as connected.
	relinkTime = 3 * time.Second
	// The fronts count as having reported all their connections again when no report has arrived for settleStep.
	settleStep     = 1500 * time.Millisecond
	maxSettleSteps = 40
)

var (
	errNoLease = errs.E(errs.Unavailable, "the server cannot check credentials at the moment; try again")
	errNoFront = errs.E(errs.Unavailable, "no broker is available; try again")
)

type none struct{}

// Settings are what a front needs for TLS.
type Settings struct {
	Certificates []byte // from servercert.Server.Export
	Tickets      [][32]byte
}

const configure rpc.Method[Settings, abilities] = "front.configure"

// signal wakes the receiver of a channel with a buffer of one.
func signal(c chan none) {
	select {
	case c <- none{}:
	default:
	}
}

// during returns a context that also ends with conn.
func during(ctx context.Context, conn *rpc.Conn) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	go func() {
		select {
		case <-conn.Done():
			cancel()
		case <-ctx.Done():
		}
	}()
	return ctx, cancel
}
