package broker

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/quota"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

const (
	maxAwait = time.Hour // how long a device may wait for a command
	// Between its requests, commands wait so long for a device.
	betweenAwaits = time.Hour
	// A device that waits notices within this that it may not any more.
	lookAgain = 250 * time.Millisecond
)

// A sink tells a device that waits over HTTP what there is for it.
type sink struct {
	wake   chan struct{}        // has room for one
	lost   chan error           // has room for one
	direct chan *engine.Message // has room for one; of QoS 0, what finds none is gone
}

func newSink() *sink {
	return &sink{make(chan struct{}, 1), make(chan error, 1), make(chan *engine.Message, 1)}
}

// Deliver implements engine.Sink.
func (s *sink) Deliver(m *engine.Message, _ engine.Delivery) {
	own := *m
	own.Payload = bytes.Clone(m.Payload)
	select {
	case s.direct <- &own:
	default:
	}
}

// Wake implements engine.Sink.
func (s *sink) Wake() {
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

// Lost implements engine.Sink.
func (s *sink) Lost(why error) {
	select {
	case s.lost <- why:
	default:
	}
}

// awaitCommand serves a device or gateway that asks for its next command, and waits
// for one. It is a session like any other: what is sent between two requests is kept.
func (b *Broker) awaitCommand(w http.ResponseWriter, r *http.Request) {
	err := b.await(w, r)
	switch {
	case err == nil:
	case errors.Is(err, engine.ErrTakenOver):
		b.refusedPost(w, r, http.StatusConflict, "another request from this device is already waiting", err)
	case errors.Is(err, engine.ErrLost) && !engine.InDoubt(err):
		b.refusedPost(w, r, http.StatusForbidden, "the session of this device has ended", err)
	default:
		b.refusedPost(w, r, httpStatus(errs.CodeOf(err)), errs.Message(err), err)
	}
}

func (b *Broker) await(w http.ResponseWriter, r *http.Request) error {
	typ, device, name := r.PathValue("type"), r.PathValue("device"), r.PathValue("name")
	creds, gateway, err := postCredentials(r, typ, device, false)
	if err != nil {
		return err
	}
	for _, x := range []struct {
		field, s string
		any      bool
		check    func(field, s string) error
	}{{"device type", typ, gateway, auth.CheckName}, {"device id", device, gateway, auth.CheckDeviceID}, {"name", name, true, auth.CheckName}} {
		if x.s != "+" || !x.any {
			if err := x.check(x.field, x.s); err != nil {
				return err
			}
		}
	}
	grant, seen, err := b.authenticatePost(w, r, creds)
	if err != nil {
		return err
	}
	tenant, group := b.tenantOf(grant.Principal())
	limits := b.limitsOf(tenant, group, grant)
	if err := b.slowPost(r, grant, limits); err != nil {
		return err
	}
	filter := "iot-2/cmd/" + name + "/fmt/+"
	if gateway {
		filter = "iot-2/type/" + typ + "/id/" + device + "/cmd/" + name + "/fmt/+"
	}
	f, err := topic.ParseFilter(filter)
	if err == nil {
		f, err = grant.ResolveFilter(f)
	}
	if err == nil {
		err = grant.AllowFilter(f)
	}
	if err != nil {
		return err
	}
	patience, err := patienceOf(w, r)
	if err != nil {
		return err
	}
	b.tellUse(grant, auth.Subscribe, f.String())
	s := newSink()
	sess, err := b.claimAwait(r.Context(), grant, limits, f, s)
	if err != nil {
		return err
	}
	defer func() { // what is left waits for the next request
		ctx, cancel := context.WithTimeout(context.WithoutCancel(r.Context()), 10*time.Second)
		defer cancel()
		if err := sess.Close(ctx, engine.Close{Expiry: b.awaitExpiry(limits)}); err != nil && !errors.Is(err, engine.ErrLost) {
			b.log.Error("cannot release the session of a polling device", "err", err)
		}
	}()
	return b.deliverAwaited(w, r, awaited{grant, seen, sess, s, gateway}, patience)
}

// awaitExpiry returns how long the session of a polling device lasts between its requests.
func (b *Broker) awaitExpiry(limits *quota.Limits) time.Duration {
	return min(betweenAwaits, limits.SessionExpiry())
}

// patienceOf reads for how long a device waits.
func patienceOf(w http.ResponseWriter, r *http.Request) (time.Duration, error) {
	var in struct {
		Seconds int64 `json:"waitTimeSecs"`
	}
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, 1<<10))
	if err == nil && len(bytes.TrimSpace(body)) > 0 {
		err = json.Unmarshal(body, &in)
	}
	if err != nil || in.Seconds < 0 || in.Seconds > int64(maxAwait/time.Second) {
		return 0, errs.E(errs.Invalid, `the body must be {"waitTimeSecs": N}, with N from 0 to %d`, maxAwait/time.Second)
	}
	patience := time.Duration(in.Seconds) * time.Second
	// The server's own deadline is for who sends something.
	return patience, http.NewResponseController(w).SetReadDeadline(time.Now().Add(patience + time.Minute))
}

// claimAwait takes hold of the session in which commands for a device that asks over
// HTTP wait. One with another filter begins anew.
func (b *Broker) claimAwait(ctx context.Context, grant *auth.Grant, limits *quota.Limits, f topic.Filter, s *sink) (engine.Session, error) {
	k := engine.Claim{
		ID:  engine.SessionID{Owner: grant.Principal(), Client: grant.Ref().Client + "\x00http"}, // no client can name it
		UID: grant.Ref().UID, Expiry: b.awaitExpiry(limits), Sink: s,
		Queue: int(limits.Get(quota.ClientQueue)), QueueBytes: limits.Get(quota.ClientQueueBytes),
		EndWhenFull: limits.Get(quota.ClientQueueFull) == quota.EndSession,
		DropOldest:  limits.Get(quota.ClientQueueFull) == quota.DropOldest,
	}
	claimed, err := b.cfg.Engine.Claim(ctx, k)
	if err != nil {
		return nil, err
	}
	if had := claimed.Subscriptions; len(had) == 1 && had[0].Filter == f {
		return claimed.Session, nil
	}
	if len(claimed.Subscriptions) > 0 {
		k.Clean, k.Sink = true, s
		if claimed, err = b.cfg.Engine.Claim(ctx, k); err != nil {
			return nil, err
		}
		select { // it has taken over from itself
		case <-s.lost:
		default:
		}
	}
	_, err = claimed.Session.Subscribe(ctx, []engine.Subscription{{Filter: f, QoS: 1}})
	if err != nil {
		_ = claimed.Session.Close(ctx, engine.Close{}) // there is nothing in it
	}
	return claimed.Session, err
}

// An awaited is a device that waits.
type awaited struct {
	grant   *auth.Grant
	seen    uint64
	sess    engine.Session
	sink    *sink
	gateway bool
}

// deliverAwaited answers with the first command that the device may receive, or with
// nothing when its patience is over.
func (b *Broker) deliverAwaited(w http.ResponseWriter, r *http.Request, a awaited, patience time.Duration) error {
	over := time.NewTimer(patience)
	defer over.Stop()
	look := time.NewTicker(lookAgain)
	defer look.Stop()
	last := false
	for {
		if to := b.redirect.Load(); to != nil {
			return to.err()
		}
		entries, err := a.sess.Read(r.Context(), 0, make([]engine.Entry, 0, 1))
		if errors.Is(err, engine.ErrLost) {
			select {
			case err = <-a.sink.lost: // says whether it was taken over, dropped or moved
			case <-time.After(lookAgain):
			}
		}
		if err != nil {
			return err
		}
		if a.grant, a.seen, err = b.present(r.Context(), a.grant, a.seen); err != nil {
			return err
		}
		for _, e := range entries {
			levels, ok := a.command(e.Message)
			if !ok || a.grant.Predates(e.Message.Topic, e.Message.Received) {
				b.metrics.dropDenied.Add(1)
				a.sess.Ack(e.Offset)
				break
			}
			if err := answerCommand(w, levels, e.Message.Payload, a.gateway); err != nil {
				return nil // the device is gone, and hears it the next time
			}
			a.sess.Ack(e.Offset)
			return nil
		}
		if len(entries) > 0 {
			continue
		}
		if last {
			w.WriteHeader(http.StatusNoContent)
			return nil
		}
		select {
		case m := <-a.sink.direct:
			if levels, ok := a.command(m); ok {
				_ = answerCommand(w, levels, m.Payload, a.gateway) // nobody promised that it arrives
				return nil
			}
		case why := <-a.sink.lost:
			return why
		case <-a.sink.wake:
		case <-look.C:
		case <-over.C:
			last = true
		case <-b.watch.Done():
			return errs.E(errs.Unavailable, "the server is shutting down")
		case <-r.Context().Done():
			return errs.Wrap(errs.Unavailable, r.Context().Err(), "the request has ended")
		}
	}
}

// contentTypes are those of formats, and so the other way round of formatOf.
var contentTypes = map[string]string{"json": "application/json", "text": "text/plain; charset=utf-8", "xml": "application/xml"}

// command returns the levels of the topic of m, iot-2/type/T/id/D/cmd/C/fmt/F, if it
// is a command that the device may receive.
func (a awaited) command(m *engine.Message) (levels []string, ok bool) {
	if m == nil || !a.grant.Receives(m.Topic) {
		return nil, false
	}
	levels = strings.Split(m.Topic.String(), "/")
	return levels, len(levels) == 9
}

// answerCommand writes a command as an answer; l is the levels of its topic.
func answerCommand(w http.ResponseWriter, l []string, payload []byte, gateway bool) error {
	h := w.Header()
	h.Set("Content-Type", "application/octet-stream")
	if kind := contentTypes[l[8]]; kind != "" {
		h.Set("Content-Type", kind)
	}
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("X-commandId", url.PathEscape(l[6]))
	if gateway {
		h.Set("X-deviceType", l[2])
		h.Set("X-deviceId", l[4])
	}
	w.WriteHeader(http.StatusOK)
	if _, err := w.Write(payload); err != nil {
		return err
	}
	return http.NewResponseController(w).Flush()
}
