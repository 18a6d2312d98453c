// Package connevents tells the applications of an organisation who connects, who does not
// any more and who could not, on the topics that the Watson IoT Platform has for it:
// iot-2/type/TYPE/id/DEVICE/mon and iot-2/app/APPLICATION/mon.
//
// It is told by the broker and publishes a moment later, so that no client waits for
// it. It promises that the last word about a device is the retained one: when more
// clients come and go than can be told of, words before the last are left out; and what
// a crash or a stop has cut off, the next start tells. It does not decide who may
// listen, which the profile does; and nobody else may speak there.
package connevents

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/keepmq/keepmq/internal/base/background"
	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/health"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

const (
	maxWaiting = 50_000 // events that wait before all but the last of each client are left out
	maxFailed  = 1000   // waiting events of refused clients, which anybody can cause
	maxBatch   = 256    // events that are published before the first is confirmed
	// pause lets events gather between two rounds, so that they share a commit, and a device
	// that connects and leaves costs one retained message.
	pause      = 25 * time.Millisecond
	retryAfter = 5 * time.Second
)

// A Config is what a Service works with. All fields are required except Settle.
type Config struct {
	Engine engine.Engine
	Log    *slog.Logger
	Port   func() int // on which clients connect
	// Orgs returns the organisations that have these topics.
	Orgs func(context.Context) ([]auth.OrgID, error)
	// Has reports whether an organisation is one of them. It is asked for every event.
	Has func(context.Context, auth.OrgID) (bool, error)
	// Exists reports whether a device or gateway does.
	Exists func(context.Context, auth.Principal) (bool, error)
	// Settle waits until Continue was called for the connections that have outlived the previous Service.
	Settle func(context.Context)
}

// A Service tells of the clients of one engine.
type Service struct {
	cfg   Config
	retry time.Duration     // until a start is tried again
	wake  background.Signal // has room for one

	mu        sync.Mutex // guards the fields below
	waiting   []Event
	failed    int               // of them, those of refused clients
	most      int               // that may wait before some are left out
	continued map[orgTopic]bool // see Continue; nil once Config.Settle has returned
}

// New returns a Service.
func New(c Config) *Service {
	s := &Service{cfg: c, retry: retryAfter, wake: background.NewSignal(), most: maxWaiting}
	if c.Settle != nil {
		s.continued = map[orgTopic]bool{}
	}
	return s
}

type orgTopic struct {
	org  auth.OrgID
	name topic.Name
}

// Continue is Note for a connection that has outlived the previous Service, which has published it.
func (s *Service) Continue(e Event) {
	name, err := e.topic()
	s.mu.Lock()
	inTime := s.continued != nil
	if inTime && err == nil {
		s.continued[orgTopic{e.Who.Org, name}] = true
	}
	s.mu.Unlock()
	if !inTime { // it may have been recalled
		s.Note(e)
	}
}

// Note takes an Event. It does not wait.
func (s *Service) Note(e Event) {
	if e.Who == (auth.Principal{}) {
		e.Who = claimed(e.Client)
	}
	switch e.Who.Kind {
	case auth.Device, auth.Gateway, auth.Application:
	default:
		return
	}
	e.at = time.Now()
	s.mu.Lock()
	defer s.mu.Unlock()
	if e.Action == Failed {
		if s.failed >= maxFailed {
			return
		}
		s.failed++
	}
	if len(s.waiting) >= s.most {
		s.thin()
	}
	s.waiting = append(s.waiting, e)
	s.wake.Notify()
}

// Forget takes note that a device or gateway does not exist any more.
func (s *Service) Forget(p auth.Principal) {
	if p.Kind == auth.Device || p.Kind == auth.Gateway {
		s.Note(Event{Action: gone, Who: p})
	}
}

// thin leaves of each client the last event only, and that it was deleted. There are
// then as many as there are clients, however long nothing can be published. mu is held.
func (s *Service) thin() {
	last := lasts(s.waiting)
	kept := s.waiting[:0]
	for i, e := range s.waiting {
		if at, ok := last[e.about()]; e.Action == gone || ok && at == i {
			kept = append(kept, e)
		}
	}
	clear(s.waiting[len(kept):])
	s.waiting, s.failed = kept, 0
	s.most = max(maxWaiting, 2*len(kept))
}

// lasts returns where the last word about each client is.
func lasts(all []Event) map[auth.Principal]int {
	last := make(map[auth.Principal]int, len(all))
	for i := range all {
		if all[i].Action != Failed && all[i].Action != gone {
			last[all[i].about()] = i
		}
	}
	return last
}

func (s *Service) take() []Event {
	s.mu.Lock()
	defer s.mu.Unlock()
	all := s.waiting
	s.waiting, s.failed, s.most = nil, 0, maxWaiting
	return all
}

// Run tells until ctx ends. Nobody is connected when it begins, and who was before is
// seen to first: what is noted meanwhile is later than that.
func (s *Service) Run(ctx context.Context) {
	if s.cfg.Settle != nil {
		s.cfg.Settle(ctx)
	}
	s.mu.Lock()
	continued := s.continued
	s.continued = nil
	s.mu.Unlock()
	stale, err := s.cfg.Orgs(ctx)
	for ; err != nil; stale, err = s.cfg.Orgs(ctx) {
		if ctx.Err() == nil {
			s.cfg.Log.Error("cannot publish the disconnects from before the start; retrying", "err", err)
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(s.retry):
		}
	}
	ctx, loop := health.StartLoop(ctx, health.LoopOptions{})
	defer loop.Stop()
	var away engine.Outage
	var retry <-chan time.Time
	held := map[auth.OrgID]error{} // whose events wait for retry, and why
	for ctx.Err() == nil {
		loop.Begin()
		stale = slices.DeleteFunc(stale, func(org auth.OrgID) bool {
			if held[org] == nil {
				held[org] = s.recall(ctx, org, continued)
			}
			return held[org] == nil
		})
		s.tellAll(ctx, held)
		maps.DeleteFunc(held, func(_ auth.OrgID, err error) bool { return err == nil })
		err := cmp.Or(slices.Collect(maps.Values(held))...)
		loop.End(err)
		if retry == nil {
			if away.Note(err) && ctx.Err() == nil {
				s.cfg.Log.Error("cannot publish connection events; retrying", "err", err)
			}
			if err != nil {
				retry = cmp.Or(away.Retry(), time.After(s.retry))
			}
		}
		select {
		case <-ctx.Done():
		case <-time.After(pause):
		}
		select {
		case <-ctx.Done():
		case <-s.wake:
		case <-retry:
			retry = nil
			clear(held)
		}
	}
}

// tellAll publishes the waiting events, except those of held organisations. It adds to
// held those whose engine is away.
//
// The events of a batch are all started before any is awaited, so that they share a commit. A batch has
// one event of a client at most. Otherwise the second could succeed, and the first be repeated after it.
func (s *Service) tellAll(ctx context.Context, held map[auth.OrgID]error) {
	all := s.take()
	last := lasts(all)
	var later []Event
	for first := 0; first < len(all) && ctx.Err() == nil; {
		batch := nextBatch(all[first:])
		waits := make([]func() error, len(batch)) // nil for a held organisation
		for i := range batch {
			if e := &batch[i]; held[e.Who.Org] == nil {
				at, ok := last[e.about()]
				waits[i] = s.tell(ctx, e, ok && at == first+i)
			}
		}
		for i, e := range batch {
			if waits[i] != nil && s.finish(ctx, &e, waits[i], held) {
				continue
			}
			if e.Action != Failed { // anybody can cause refusals, so they do not pile up
				later = append(later, e)
			}
		}
		first += len(batch)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.waiting = append(later, s.waiting...)
}

// nextBatch returns the first events, up to maxBatch, that are about different clients.
func nextBatch(events []Event) []Event {
	clients := map[auth.Principal]bool{}
	for i := range events {
		client := events[i].about()
		if i == maxBatch || clients[client] {
			return events[:i]
		}
		clients[client] = true
	}
	return events
}

// finish waits for the messages of e. If their engine is away, it adds the organisation to held and returns false.
func (s *Service) finish(ctx context.Context, e *Event, wait func() error, held map[auth.OrgID]error) bool {
	err := wait()
	if engine.Away(err) && !errors.Is(err, engine.ErrDropped) {
		held[e.Who.Org] = err
		return false
	}
	if err != nil && ctx.Err() == nil {
		s.cfg.Log.Info("cannot publish a connection event", "org", e.Who.Org, "client", e.Client, "err", err)
	}
	return true
}

// tell starts to publish the messages of e. wait completes that.
func (s *Service) tell(ctx context.Context, e *Event, last bool) (wait func() error) {
	messages, err := s.messagesOf(ctx, e, last)
	var waits []func() error
	for _, m := range messages {
		waits = append(waits, s.startPublish(ctx, m))
	}
	return func() error {
		for _, wait := range waits {
			failure := wait() // also after an error, so that no message is left in flight
			if err == nil {
				err = failure
			}
		}
		return err
	}
}

// messagesOf returns what is to be said of e. last says that it is the last word about the
// client until now; what is retained of others would be written for nothing.
func (s *Service) messagesOf(ctx context.Context, e *Event, last bool) ([]*engine.Message, error) {
	if has, err := s.cfg.Has(ctx, e.Who.Org); err != nil || !has {
		return nil, err
	}
	n, err := e.topic()
	if err != nil {
		return nil, nil // an application that does not call itself one has no topic
	}
	exists := true
	if e.Who.Kind != auth.Application && (e.Action == Failed || e.Action == gone || e.revoked()) {
		// A stranger must not make up devices, and nothing is left of one that was deleted.
		if exists, err = s.cfg.Exists(ctx, e.Who); err != nil {
			return nil, err
		}
	}
	switch {
	case e.Action == gone && exists, e.Action == Failed && !exists: // it is there again; it was made up
		return nil, nil
	case e.Action == gone:
		return []*engine.Message{removal(e.Who.Org, n)}, nil
	}
	m := message(e.Who.Org, n, e.body(s.cfg.Port()))
	m.Retain = last && exists && (e.Action == Connected || e.Action == Disconnected && e.Who.Kind != auth.Application)
	if last && !m.Retain {
		return []*engine.Message{m, removal(e.Who.Org, n)}, nil
	}
	return []*engine.Message{m}, nil
}

func (s *Service) publish(ctx context.Context, m *engine.Message) error {
	wait := s.startPublish(ctx, m)
	return wait()
}

// startPublish has the engine pass m on. An organisation that may have no more retained
// messages hears of its clients nevertheless, during wait.
func (s *Service) startPublish(ctx context.Context, m *engine.Message) (wait func() error) {
	m.NeverRefused = true
	m.Paced = true // it has QoS 0, so nobody waits for the commit of what is retained
	done := make(chan error, 1)
	s.cfg.Engine.Publish(ctx, m, func(err error) { done <- err })
	return func() error {
		select {
		case err := <-done:
			if errs.CodeOf(err) != errs.Exhausted || !m.Retain {
				return err
			}
			m.Retain = false
			return s.publish(ctx, m)
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// recall says of who was connected when the server ended that it is not any more, unless it has continued.
func (s *Service) recall(ctx context.Context, org auth.OrgID, continued map[orgTopic]bool) error {
	for _, f := range filters {
		for m, err := range s.cfg.Engine.Retained(ctx, org, f) {
			if err == nil && !continued[orgTopic{org, m.Topic}] {
				err = s.cut(ctx, m)
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// cut says that the client of a retained message is not connected, if that says so.
func (s *Service) cut(ctx context.Context, m *engine.Message) error {
	b, ok := parse(m.Payload)
	switch {
	case isApplication(m.Topic):
		return s.publish(ctx, removal(m.Org, m.Topic))
	case !ok || b.Action != Connected.String():
		return nil
	}
	b.cut(time.Now())
	next := message(m.Org, m.Topic, b)
	next.Retain = true
	return s.publish(ctx, next)
}
