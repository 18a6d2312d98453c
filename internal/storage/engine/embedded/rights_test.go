package embedded_test

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/quota"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
	"github.com/keepmq/keepmq/internal/storage/engine"
	"github.com/keepmq/keepmq/internal/storage/engine/embedded"
)

// absentRights is an engine with one absent session on #, whose queue holds four messages, and the source of its rights.
type absentRights struct {
	t  *testing.T
	fs vfs.FS
	e  *embedded.Engine

	mu      sync.Mutex // guards the fields below
	answer  *engine.Recipient
	failure error
}

func newAbsentRights(t *testing.T) *absentRights {
	r := &absentRights{t: t, fs: vfs.NewMem(), answer: new(engine.Recipient)}
	r.open()
	t.Cleanup(func() { require.OK(t, r.e.Close()) })
	s := claim(t, r.e, "guest", time.Hour, &quiet{})
	subscribe(t, s, "#", 1)
	require.OK(t, s.Close(t.Context(), engine.Close{Expiry: time.Hour}))
	return r
}

func (r *absentRights) open() {
	o := options(r.fs)
	o.Limits.Queue = 4
	var err error
	r.e, err = embedded.Open(r.t.Context(), o)
	require.OK(r.t, err)
	r.e.FollowRights(func(context.Context, engine.SessionID) (*engine.Recipient, error) {
		r.mu.Lock()
		defer r.mu.Unlock()
		return r.answer, r.failure
	})
	synctest.Wait()
}

func allowing(filters ...string) *engine.Recipient {
	rights := new(auth.Reception)
	for _, f := range topic.MustFilters("", filters...) {
		rights.Rules = append(rights.Rules, auth.Rule{Action: auth.Receive, Filter: f})
	}
	return &engine.Recipient{Rights: rights}
}

// suspended takes all rights to subscribe from a recipient.
func suspended(r *engine.Recipient) *engine.Recipient {
	r.Rights.Subscribing = new(auth.SubscribeRights)
	return r
}

func (r *absentRights) set(answer *engine.Recipient, failure error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.answer, r.failure = answer, failure
}

func (r *absentRights) change(answer *engine.Recipient, failure error) {
	r.set(answer, failure)
	require.OK(r.t, r.e.RightsChanged(auth.Principal{Org: "a"}))
	time.Sleep(time.Second)
}

// publish publishes n messages whose payload is their topic.
func (r *absentRights) publish(name string, n int) {
	r.t.Helper()
	for range n {
		require.OK(r.t, publishWait(r.e, msg(r.t, name, name, 1)))
	}
}

func (r *absentRights) want(payloadsOfQueue ...string) {
	r.t.Helper()
	if got := payloads(r.t, claim(r.t, r.e, "guest", time.Hour, &quiet{})); !slices.Equal(got, payloadsOfQueue) {
		r.t.Errorf("the queue has %q, want %q", got, payloadsOfQueue)
	}
}

func TestRightsOfAbsentClient(t *testing.T) {
	away := errors.New("control is away")
	for name, run := range map[string]func(*absentRights){
		"a right is taken away and given back": func(r *absentRights) {
			r.publish("plant", 1)
			r.change(allowing("guest"), nil)
			r.publish("plant", 10)
			r.publish("guest", 1)
			time.Sleep(time.Second)
			r.change(allowing("#"), nil)
			r.publish("plant", 1)
			r.want("guest", "plant") // at half of the limit, the first one has made room
		},
		"a short backlog survives a wrong rule": func(r *absentRights) {
			r.publish("plant", 1)
			r.change(allowing("guest"), nil)
			r.change(allowing("#"), nil)
			r.want("plant")
		},
		"a disabled owner keeps its full queue and refuses nobody, also after a restart": func(r *absentRights) {
			r.publish("before", 4)
			r.change(allowing(), nil)
			r.publish("during", 10)
			require.OK(r.t, r.e.Close())
			r.set(nil, away)
			r.open()
			r.publish("during", 10)
			r.want("before", "before", "before", "before")
		},
		"a new right loses nothing while the answer is late": func(r *absentRights) {
			r.change(allowing("guest"), nil)
			r.change(nil, away)
			r.publish("plant", 1)
			r.set(allowing("#"), nil)
			time.Sleep(time.Minute)
			r.want("plant")
		},
		"what is queued while the answer is late goes if the right is still missing": func(r *absentRights) {
			r.change(allowing("guest"), nil)
			r.change(nil, away)
			r.publish("plant", 1)
			r.set(allowing("guest"), nil)
			time.Sleep(time.Minute)
			r.change(allowing("#"), nil)
			r.want()
		},
		"a suspended subscription keeps nothing that is published between a restart and the answer": func(r *absentRights) {
			r.change(suspended(allowing("#")), nil)
			require.OK(r.t, r.e.Close())
			r.set(nil, away)
			r.open()
			r.publish("during", 1)
			r.set(suspended(allowing("#")), nil)
			time.Sleep(time.Minute)
			r.change(allowing("#"), nil)
			r.publish("after", 1)
			r.want("after")
		},
		"a token without any right stays suspended": func(r *absentRights) {
			r.set(nil, nil)
			s := claim(r.t, r.e, "guest", time.Hour, &quiet{})
			require.OK(r.t, s.SetRecipient(r.t.Context(), *suspended(allowing())))
			require.OK(r.t, s.Close(r.t.Context(), engine.Close{Expiry: time.Hour}))
			synctest.Wait()
			r.publish("plant", 10)
			r.want()
		},
		"the rights are asked for after a restart": func(r *absentRights) {
			require.OK(r.t, r.e.Close())
			r.set(allowing("guest"), nil)
			r.open()
			r.publish("plant", 10)
			r.want()
		},
		"a change while it is connected holds when it has left": func(r *absentRights) {
			s := claim(r.t, r.e, "guest", time.Hour, &quiet{})
			r.change(allowing(), nil)
			require.OK(r.t, s.Close(r.t.Context(), engine.Close{Expiry: time.Hour}))
			synctest.Wait()
			r.publish("plant", 10)
			r.want()
		},
		"a token's rights stay": func(r *absentRights) {
			r.set(nil, nil)
			s := claim(r.t, r.e, "guest", time.Hour, &quiet{})
			require.OK(r.t, s.SetRecipient(r.t.Context(), *allowing("guest")))
			require.OK(r.t, s.Close(r.t.Context(), engine.Close{Expiry: time.Hour}))
			synctest.Wait()
			r.publish("plant", 10)
			r.want()
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { run(newAbsentRights(t)) })
		})
	}
}

// A refusal is noted for the publisher too, with the session whose queue is full.
func TestRefusedPublisherIsNamed(t *testing.T) {
	o := options(vfs.NewMem())
	o.Limits.Queue, o.LimitLog = 1, quota.NewLog(nil)
	e, err := embedded.Open(t.Context(), o)
	require.OK(t, err)
	defer e.Close()
	subscribe(t, claim(t, e, "laptop", time.Hour, &quiet{}), "#", 1)
	boiler := claim(t, e, "boiler", 0, &quiet{})
	results := make(chan error, 2)
	for range 2 {
		boiler.Publish(t.Context(), msg(t, "t", "m", 1), 0, func(err error) { results <- err })
	}
	if err := errors.Join(<-results, <-results); !errors.Is(err, engine.ErrQueueFull) {
		t.Fatalf("the second message: %v", err)
	}
	named := slices.ContainsFunc(o.LimitLog.Events("a"), func(e quota.Event) bool { return e.Client == "boiler" && e.FullClient == "laptop" })
	if !named {
		t.Errorf("the events are %+v", o.LimitLog.Events("a"))
	}
}
