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

	gate *gate

	mu      sync.Mutex // guards the fields below
	answer  *engine.Recipient
	failure error
}

func newAbsentRights(t *testing.T) *absentRights {
	r := &absentRights{t: t, fs: vfs.NewMem(), gate: newGate(), answer: new(engine.Recipient)}
	r.open()
	t.Cleanup(func() { require.OK(t, r.e.Close()) })
	s := claim(t, r.e, "guest", time.Hour, &quiet{})
	subscribe(t, s, "#", 1)
	require.OK(t, s.Close(t.Context(), engine.Close{Expiry: time.Hour}))
	return r
}

func (r *absentRights) open() {
	o := r.gate.options(r.fs)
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

// publishDuring publishes "stop", and runs change after its queues were chosen and before it is in them.
func (r *absentRights) publishDuring(name string, change func()) {
	r.t.Helper()
	result := make(chan error, 1)
	go r.e.Publish(r.t.Context(), msg(r.t, name, "stop", 1), func(err error) { result <- err })
	<-r.gate.stopped
	change()
	close(r.gate.open)
	require.OK(r.t, <-result)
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
		"a message that the answer overtakes is not queued without the right, and takes no room": func(r *absentRights) {
			r.change(allowing("guest"), nil)
			r.change(nil, away)
			r.publishDuring("plant", func() {
				r.set(allowing("guest"), nil)
				time.Sleep(time.Minute)
			})
			used, err := r.e.StatsIn(r.t.Context(), 0, auth.Principal{Org: "a"})
			require.OK(r.t, err)
			if used.Queued != 0 || used.QueuedBytes != 0 {
				r.t.Errorf("the organisation uses %+v", used)
			}
			r.change(allowing("#"), nil)
			r.publish("after", 4)
			r.want("after", "after", "after", "after")
		},
		"a message that the answer overtakes is queued with the right": func(r *absentRights) {
			r.change(allowing("guest"), nil)
			r.change(nil, away)
			r.publishDuring("plant", func() {
				r.set(allowing("plant"), nil)
				time.Sleep(time.Minute)
			})
			r.want("stop")
		},
		"a change that overtakes a message costs another session nothing": func(r *absentRights) {
			other := claim(r.t, r.e, "other", time.Hour, &quiet{})
			subscribe(r.t, other, "#", 1)
			r.publishDuring("plant", func() { r.change(suspended(allowing("#")), nil) })
			r.change(allowing("#"), nil)
			r.publish("plant", 1)
			r.want("plant")
			if got := payloads(r.t, other); !slices.Equal(got, []string{"stop", "plant"}) {
				r.t.Errorf("the other queue has %q", got)
			}
		},
		"a job leaves a member who loses the right while it is published": func(r *absentRights) {
			jobs := []engine.Subscription{{Filter: topic.MustFilters("", "jobs")[0], QoS: 1, Group: "workers"}}
			join := func(client string) engine.Session {
				s := claim(r.t, r.e, client, time.Hour, &quiet{})
				require.OK(r.t, s.SetRecipient(r.t.Context(), engine.Recipient{OrgGroups: true}))
				_, err := s.Subscribe(r.t.Context(), jobs)
				require.OK(r.t, err)
				return s
			}
			require.OK(r.t, join("former").Close(r.t.Context(), engine.Close{Expiry: time.Hour}))
			var heir engine.Session
			r.publishDuring("jobs", func() {
				heir = join("heir")
				withoutRight := allowing("guest")
				withoutRight.OrgGroups = true
				r.change(withoutRight, nil)
			})
			time.Sleep(time.Minute)
			if got := payloads(r.t, heir); !slices.Equal(got, []string{"stop"}) {
				r.t.Errorf("the other member has %q", got)
			}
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
