package agent

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"log/slog"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"github.com/keepmq/keepmq/internal/base/background"
	"github.com/keepmq/keepmq/internal/base/sleep"
)

const (
	renewLook  = 10 * time.Minute // between looks at the clock, which may be set
	renewRetry = time.Minute
	renewMost  = time.Hour
)

// A renewer keeps the device's certificate fresh.
type renewer struct {
	current *atomic.Pointer[tls.Certificate]
	renew   func(context.Context, *tls.Certificate) (*tls.Certificate, error)
	renewed background.Signal // told when there is a new one; capacity 1
	log     *slog.Logger
}

// renewAt is two thirds into the certificate's life, a twentieth sooner or
// later by chance: devices that enrolled together do not renew together.
func renewAt(c *x509.Certificate, chance float64) time.Time {
	life := c.NotAfter.Sub(c.NotBefore)
	return c.NotBefore.Add(time.Duration(float64(life) * (2.0/3 + (chance-0.5)/10)))
}

// run renews until ctx ends. It goes on when the certificate has ended: the
// organisation may let a device renew that was away for long. Meanwhile the agent
// keeps readings.
func (r *renewer) run(ctx context.Context) {
	b := sleep.Backoff{Min: renewRetry, Max: renewMost, Jitter: true}
	due := renewAt(r.current.Load().Leaf, rand.Float64())
	for {
		now := time.Now().Round(0) // the wall clock: a suspended machine's other one stands still
		if cert := r.current.Load(); !now.Before(due) {
			next, err := r.renew(ctx, cert)
			if ctx.Err() != nil {
				return
			}
			if err == nil {
				b.Reset()
				r.current.Store(next)
				due = renewAt(next.Leaf, rand.Float64())
				r.log.Info("the device's certificate is renewed", "expires", next.Leaf.NotAfter)
				r.renewed.Notify()
			} else {
				due = now.Add(r.retry(&b, cert.Leaf.NotAfter, now, err))
			}
		}
		if !sleep.For(ctx, min(renewLook, max(due.Sub(now), time.Second))) {
			return
		}
	}
}

// retry tells of a failure, and returns when to try again: sooner as the end comes
// nearer.
func (r *renewer) retry(b *sleep.Backoff, end, now time.Time, err error) time.Duration {
	left := end.Sub(now)
	if left <= 0 {
		wait := b.Next()
		r.log.Error("the device's certificate has expired and is not renewed; readings are kept on disk. If this persists: "+askForToken,
			"expired", end, "retry_in", wait, "err", err)
		return wait
	}
	wait := min(b.Next(), max(left/10, renewRetry))
	r.log.Warn("the device's certificate is not renewed yet", "expires", end, "retry_in", wait, "err", err)
	return wait
}
