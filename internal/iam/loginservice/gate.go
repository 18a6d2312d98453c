package loginservice

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"sync/atomic"
	"time"

	"github.com/keepmq/keepmq/internal/base/ratelimit"
	"github.com/keepmq/keepmq/internal/iam/loginservice/httpauth"
)

// The bounds on the calls to one service. Together with adoptionWait, the times stay below the ten
// seconds that a CONNECT may take, so that the client gets an answer.
const (
	maxCalls    = 32
	maxWaiting  = 2000
	queueTime   = 3 * time.Second
	callTimeout = 5 * time.Second
)

var (
	errBusy      = fmt.Errorf("it is too slow for the logins that wait, with %d calls at a time", maxCalls)
	errThrottled = errors.New("it was not asked, because too many logins from this address have failed lately")
)

// A gate protects one organisation's service from too many calls.
type gate struct {
	calls    chan struct{} // a semaphore
	waiting  atomic.Int64  // logins that wait for calls
	answers  answerCache
	failures ratelimit.Limiter[source]
	problem  atomic.Pointer[problem] // nil: the latest call gave a verdict

	adopting  chan struct{}  // a semaphore, held while adoptions are committed
	adoptions chan *adoption // unbuffered; its holder takes those that wait
}

// A problem is the reason why a version of a service gave no verdict.
type problem struct{ revision, text string }

func newGate() *gate {
	return &gate{calls: make(chan struct{}, maxCalls), adopting: make(chan struct{}, 1), adoptions: make(chan *adoption)}
}

// enter waits for a turn to call the service. If it returns nil, the caller must call leave afterwards.
func (g *gate) enter(ctx context.Context) error {
	defer g.waiting.Add(-1)
	if g.waiting.Add(1) > maxWaiting || !acquire(ctx, g.calls, queueTime) {
		return errBusy
	}
	return nil
}

func (g *gate) leave() { <-g.calls }

// acquire reports whether it took a place in a semaphore in time.
func acquire(ctx context.Context, semaphore chan<- struct{}, timeout time.Duration) bool {
	select {
	case semaphore <- struct{}{}:
		return true
	case <-time.After(timeout):
	case <-ctx.Done():
	}
	return false
}

// A source is an address whose failed logins are counted, for one user name or for all. Failures are never
// counted by name alone, because then anybody could lock out the name's owner.
type source struct {
	address netip.Addr
	user    string
}

type bucket = ratelimit.Bucket[source]

// bucketsOf returns the rate limits on the failures of a login. An IPv6 network counts as one address.
func bucketsOf(l httpauth.Login) (ofName, ofAddress bucket) {
	address := l.Peer.Addr().Unmap()
	if address.Is6() {
		address = netip.PrefixFrom(address, 64).Masked().Addr()
	}
	ofName = bucket{Key: source{address, l.Username}, Every: 2 * time.Second, Burst: 20}
	ofAddress = bucket{Key: source{address: address}, Every: 200 * time.Millisecond, Burst: 100}
	return ofName, ofAddress
}

// isLow reports whether a source has used half of its allowed failures.
func (g *gate) isLow(now time.Time, b bucket) bool {
	return g.failures.Tokens(now, b) < float64(b.Burst)/2
}

// charge applies the rate limits to one call, whose outcome must be passed to settle.
//
// Only failures cost a token. A source with few failures pays after the call, so that a fleet behind one address can use
// all calls at once. Any other source pays before the call; otherwise each new token would let maxCalls guesses through.
func (g *gate) charge(now time.Time, buckets []bucket) (settle func(now time.Time, allowed bool), err error) {
	prepaid := slices.ContainsFunc(buckets, func(b bucket) bool { return g.isLow(now, b) })
	if prepaid && g.failures.Take(now, buckets...) > 0 {
		return nil, errThrottled
	}
	return func(now time.Time, allowed bool) {
		switch {
		case prepaid && allowed:
			g.failures.Return(now, buckets...)
		case !prepaid && !allowed:
			g.failures.Take(now, buckets...)
		}
	}, nil
}
