package agent

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/keepmq/keepmq/internal/base/background"
	"github.com/keepmq/keepmq/internal/base/sleep"
)

const (
	renewLook  = 5 * time.Second // between looks at the clock, which may be set
	renewRetry = time.Minute
	renewMost  = time.Hour
)

// A renewer keeps the device's certificate fresh.
type renewer struct {
	current *atomic.Pointer[tls.Certificate]
	renew   func(context.Context, *tls.Certificate) (*tls.Certificate, error)
	now     func() time.Time  // the wall clock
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
	var cert *tls.Certificate
	var due time.Time     // by the wall clock: a suspended machine's other one stands still
	var retryAt time.Time // by the monotonic clock: the wall clock may be the reason for the failure
	for {
		if current := r.current.Load(); current != cert {
			cert, due, retryAt = current, renewAt(current.Leaf, rand.Float64()), time.Time{}
			b.Reset()
		}
		now := r.now()
		if !now.Before(due) && !time.Now().Before(retryAt) {
			next, err := r.renew(ctx, cert)
			if ctx.Err() != nil {
				return
			}
			if err == nil {
				r.current.Store(next)
				r.log.Info("the device's certificate is renewed", "expires", next.Leaf.NotAfter)
				r.renewed.Notify()
			} else {
				retryAt = time.Now().Add(r.retry(&b, cert.Leaf.NotAfter, now, err))
			}
		}
		if !sleep.For(ctx, min(renewLook, max(due.Sub(now), time.Until(retryAt), time.Second))) {
			return
		}
	}
}

// renewalRefused reports whether the server has answered a renewal with a no, rather than failed.
func renewalRefused(err error) bool {
	return status(err)/100 == 4 && status(err) != http.StatusTooManyRequests || certificateRefused(err)
}

// renewCertificate gets and stores the certificate that follows old.
func (d *device) renewCertificate(ctx context.Context, old *tls.Certificate, log *slog.Logger) (*tls.Certificate, error) {
	d.replacing.Lock()
	defer d.replacing.Unlock()
	if err := d.learn(ctx); err != nil {
		log.Warn("cannot update the server's CA certificates; keeping the current ones", "err", err)
	}
	next, err := renew(ctx, d.home, d.server, old)
	if renewalRefused(err) {
		d.unrenewable.Store(old)
	}
	return next, err
}

// retry tells of a failure, and returns when to try again: sooner as the end comes
// nearer.
func (r *renewer) retry(b *sleep.Backoff, end, now time.Time, err error) time.Duration {
	left := end.Sub(now)
	if left <= 0 {
		wait := b.Next()
		if !renewalRefused(err) {
			wait = min(wait, renewRetry) // nothing is delivered until the server is reached
			r.log.Warn("the device's certificate has expired, and cannot be renewed yet; readings are kept on disk", "expired", end, "retry_in", wait, "err", err)
			return wait
		}
		r.log.Error("the device's certificate has expired and is not renewed; readings are kept on disk. If this persists: "+
			askForToken+", and give it to the agent with --token-file",
			"expired", end, "retry_in", wait, "err", err)
		return wait
	}
	wait := min(b.Next(), max(left/10, renewRetry))
	r.log.Warn("the device's certificate is not renewed yet", "expires", end, "retry_in", wait, "err", err)
	return wait
}
