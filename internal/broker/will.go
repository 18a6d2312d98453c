package broker

import (
	"context"
	"errors"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/mqtt"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/quota"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// willTimeout bounds the publication of one will.
const willTimeout = 10 * time.Second

// A will's message lives for a time from its publication on, which is not known
// before. Until then its Expires holds that time, counted from the Unix epoch.
func willLifetime(expiry mqtt.Opt[uint32]) time.Time {
	s, ok := expiry.Get()
	if !ok {
		return time.Time{}
	}
	return time.Unix(0, 0).Add(messageLifetime(s))
}

// letGo lets go of the session of a connection that has ended, and sees to its will.
func (c *conn) letGo(e ending) {
	ctx, cancel := context.WithTimeout(c.b.life, willTimeout)
	defer cancel()
	c.expiry = min(c.expiry, c.maxSessionExpiry()) // the limit may have been lowered since CONNECT

	keep := c.will != nil && !e.clean && c.wasAccepted() // [MQTT-3.14.4-3]; and whoever is not let in has none
	if c.b.cfg.Shared {
		c.leaveWill(ctx, e, keep)
		return
	}
	if e.lost && !c.ended.Load() {
		return // whoever has the session now has the will too
	}
	will := c.will
	cut := e.cut && !c.ended.Load() && (c.b.cfg.WillGrace > 0 || c.b.lease() != nil)
	if keep {
		will.Delay = min(will.Delay, c.expiry) // the session's end is the latest [MQTT-3.1.3-9]
		if c.ended.Load() {
			will.Delay = 0
		}
		c.lastWords(ctx)
	}
	if keep && !cut {
		will.Closed = c.b.cfg.Now()
		keep = will.Delay > 0 || !c.b.publishWillOnce(ctx, will)
	}
	err := c.sess.Close(ctx, c.closing(keep, cut))
	switch {
	case c.ended.Load(): // the engine keeps the will of a session that it has ended
		if c.will != nil && (keep || !c.b.dropWill(ctx, c.id)) {
			c.b.schedule(&delayedWill{will: c.will, settled: !keep})
		}
	case errors.Is(err, engine.ErrLost):
	default:
		if err != nil {
			c.log().Error("cannot release the session", "err", err)
		}
		if keep && !engine.InDoubt(err) {
			c.b.scheduleWill(will)
		}
	}
}

// closing says how the session of a connection that has ended is let go.
func (c *conn) closing(keepWill, cut bool) engine.Close {
	how := engine.Close{Expiry: c.expiry, KeepWill: keepWill, Cut: cut}
	c.out.mu.Lock()
	defer c.out.mu.Unlock()
	if !c.out.shares || c.persistent {
		return how
	}
	how.ListsSent = true
	for _, f := range c.out.inflight.places {
		if f.id != 0 && f.qos == 2 && f.offset != 0 {
			how.Sent = append(how.Sent, f.offset)
		}
	}
	return how
}

// leaveWill closes a session whose will is left to the broker that has the engine.
func (c *conn) leaveWill(ctx context.Context, e ending, keep bool) {
	how := c.closing(keep, e.cut)
	how.Refused = !c.wasAccepted()
	err := c.sess.Close(ctx, how)
	if err != nil && !engine.Away(err) && ctx.Err() == nil {
		c.log().Error("cannot release the session", "err", err)
	}
}

// lastWords waits until the engine has done with what the client has sent: a
// QoS 2 message is delivered when it is recorded, and the will comes after it.
func (c *conn) lastWords(ctx context.Context) {
	q := &c.replies
	if c.flyers(0, ctx.Done()) != nil {
		return
	}
	for {
		q.mu.Lock()
		busy, settled := q.calls > 0, q.progress()
		q.mu.Unlock()
		if !busy {
			return
		}
		select {
		case <-settled:
		case <-ctx.Done():
			return
		}
	}
}

// publishWillOnce publishes a will if it is still allowed. It reports false if
// it should be tried again; one that goes beyond a limit should not.
func (b *Broker) publishWillOnce(ctx context.Context, w *engine.Will) bool {
	if !b.stores(w.Session.PartitionID()) {
		return false // the new owner finds it in the engine
	}
	log := b.log.With("org", w.Message.Org, "session", w.Session.Client, "topic", topic.Clip(w.Message.Topic.String()))
	m, handed := w.Message, nothing
	m.NeverRefused = true
	seen := b.changes.Load()
	ref := w.Ref
	ref.ForWill = true
	grant, err := b.cfg.Verifier.Renew(ctx, ref)
	if err == nil {
		// After a start nobody of the organisation may have been here yet.
		tenant, _ := b.tenantOf(grant.Principal())
		b.limitOrg(tenant, grant.OrgLimits(b.cfg.Limits), seen)
		err = allowWill(grant, w)
		if err == nil {
			err = b.validateFor(ctx, grant, &m)
		}
		if err == nil {
			handed, err = b.admit(ctx, grant, &m)
		}
	}
	if err != nil {
		// In doubt, no. A check that could not be made may be made later.
		log.Info("will is not published", "code", connectCode(err).String(), "err", err)
		code := errs.CodeOf(err)
		return code != errs.Unavailable && code != errs.Internal
	}
	if !m.Expires.IsZero() {
		m.Expires = b.cfg.Now().Add(m.Expires.Sub(time.Unix(0, 0)))
	}
	b.tellUse(grant, auth.Publish, m.Topic.String())
	done := b.publishAdmitted(ctx, &m, handed)
	select {
	case err = <-done:
	case <-ctx.Done():
		err = ctx.Err()
	}
	if l, value, ok := quota.ExceededBy(err); ok {
		// No queue refuses it, but the limits on retained messages can. Nobody tries it again.
		log.Info("will is not published", "code", publishCode(err).String(), "err", err)
		b.cfg.LimitLog.Add(quota.Event{
			Org: string(m.Org), Principal: w.Ref.Principal.String(), Client: w.Ref.Client,
			Limit: l, Value: value, Outcome: quota.Refused,
		})
		return true
	}
	if err != nil {
		log.Warn("will is not published; retrying", "err", err)
		return false
	}
	b.metrics.wills.Add(1)
	return true
}

// allowWill checks that the principal may publish the will now.
func allowWill(grant *auth.Grant, w *engine.Will) error {
	if w.Message.Retain && !grant.RetainsOn(w.Message.Topic) {
		return errs.E(errs.Denied, "retain is not available to this client")
	}
	return grant.Allow(auth.Publish, w.Message.Topic)
}

// dropWill has the engine forget a settled will, and reports whether it did.
func (b *Broker) dropWill(ctx context.Context, id engine.SessionID) bool {
	err := b.cfg.Engine.DropWill(ctx, id)
	if err != nil {
		b.log.Warn("will is settled but not forgotten; retrying", "session", id.Client, "err", err)
	}
	return err == nil
}

// willSize returns how many bytes a will costs that waits.
func willSize(w *engine.Will) int64 {
	m := &w.Message
	return int64(len(m.Payload) + len(m.Properties) + len(m.Topic.String()) + len(w.Session.Client))
}

// mayLeave checks that another will of an organisation may wait for its time.
func (b *Broker) mayLeave(w *engine.Will, most int64) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.tenant(w.Session.Owner.Org).willBytes[w.Session.Partition]+willSize(w) > most {
		return quota.Exceeded(quota.OrgWillBytes, most)
	}
	return nil
}
