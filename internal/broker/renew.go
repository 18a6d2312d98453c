package broker

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/mqtt"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

const (
	// renewTimeout limits one call of the Verifier after a change. A check that
	// times out counts as a refusal or, with a Lease, pauses the client.
	renewTimeout = 500 * time.Millisecond
	renewers     = 16 // concurrent calls of the Verifier
	renewBatch   = 64 // the most clients in one call of Config.RenewSome

	renewAttempts = 10 // for a connection whose grant keeps changing meanwhile
)

// A Renewal is the result of Verifier.Renew.
type Renewal struct {
	Grant *auth.Grant
	Err   error
}

// renew renews connections, with at most renewers calls at a time. If the Verifier
// answers none of those in time, it is not asked about the other connections: they
// would have to wait, and the check of a revoked client must not be delayed.
func (b *Broker) renew(conns []*conn) {
	ctx, cancel := context.WithCancel(b.life)
	defer cancel()
	var wg sync.WaitGroup
	work := make(chan []*conn)
	n, size := min(renewers, len(conns)), 1
	if b.cfg.RenewSome != nil {
		size = min(max(len(conns)/renewers, 1), renewBatch)
	}
	var unanswered atomic.Int64 // consecutive calls that timed out
	for range n {
		wg.Go(func() {
			for some := range work {
				for answered := false; len(some) > 0; {
					if some, answered = b.renewSome(ctx, some); answered {
						unanswered.Store(0)
					} else if unanswered.Add(1) >= int64(n) {
						cancel()
					}
				}
			}
		})
	}
	for some := range slices.Chunk(conns, size) {
		work <- some
	}
	close(work)
	wg.Wait()
}

// endIfOrgRefused ends conns, and reports true, if their organisation is disabled or deleted.
// That needs one call instead of one for each client.
func (b *Broker) endIfOrgRefused(org auth.OrgID, conns []*conn) bool {
	ctx, cancel := context.WithTimeout(b.life, renewTimeout/2) // leaves time to ask about each
	defer cancel()
	_, err := b.cfg.Verifier.Renew(ctx, auth.Ref{Principal: auth.Principal{Org: org}})
	if !errors.Is(err, auth.ErrOrgDisabled) && errs.CodeOf(err) != errs.NotFound {
		return false
	}
	end := revoked(err)
	for _, c := range conns {
		c.end(end)
	}
	return true
}

// renewSome makes one call. It returns the connections that the answer left out,
// and whether the answer came in time.
func (b *Broker) renewSome(ctx context.Context, conns []*conn) (left []*conn, answered bool) {
	b.asking.RLock()
	defer b.asking.RUnlock()
	if len(conns) == 1 {
		return nil, conns[0].renew(ctx)
	}
	seen, old, refs := b.changes.Load(), make([]*auth.Grant, len(conns)), make([]auth.Ref, len(conns))
	for i, c := range conns {
		old[i] = c.grant.Load()
		refs[i] = old[i].Ref()
	}
	within, cancel := context.WithTimeout(ctx, renewTimeout)
	defer cancel()
	answers, err := b.cfg.RenewSome(within, refs)
	answered = err == nil || within.Err() == nil
	if err != nil {
		answers = slices.Repeat([]Renewal{{Err: err}}, len(conns))
	}
	for i, answer := range answers {
		if !conns[i].applyRenewal(answer, old[i], seen) {
			conns[i].renew(ctx)
		}
	}
	return conns[len(answers):], answered
}

// renew replaces the grant of a connection by the current one, or ends the connection.
// If the client authenticates again meanwhile, the newer grant counts, and is
// renewed instead. renew reports whether the Verifier answered in time.
func (c *conn) renew(ctx context.Context) (answered bool) {
	for range renewAttempts {
		seen, old := c.b.changes.Load(), c.grant.Load()
		within, cancel := context.WithTimeout(ctx, renewTimeout)
		grant, err := c.b.cfg.Verifier.Renew(within, old.Ref())
		answered = err == nil || within.Err() == nil
		cancel()
		if c.applyRenewal(Renewal{grant, err}, old, seen) {
			return answered
		}
	}
	c.end(ending{code: mqtt.AdministrativeAction, msg: "the client authenticates too often", urgent: true})
	return answered
}

// applyRenewal applies the result of renewing the grant old. seen is the count of changes when the renewal
// was requested. obey reports false if the result is out of date.
func (c *conn) applyRenewal(r Renewal, old *auth.Grant, seen uint64) bool {
	switch {
	case r.Err != nil && c.grant.Load() != old:
		return false
	case r.Err != nil && c.b.cfg.Lease != nil && isOutage(r.Err):
		c.doubt(r.Err)
	case r.Err != nil:
		c.end(revoked(r.Err))
	case !sameClient(old, r.Grant):
		c.end(ending{code: mqtt.AdministrativeAction, msg: "the client's identity has changed", urgent: true})
	case c.swapGrant(old, r.Grant, seen) && c.b.changes.Load() == seen: // from here on it decides
		c.checked.Store(seen + 1)
		c.renewed()
	default:
		return false
	}
	return true
}
