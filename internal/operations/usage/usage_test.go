package usage

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"log/slog"
	"maps"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/registry"
	"github.com/keepmq/keepmq/internal/iam/registry/registrytest"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/engine"
	"github.com/keepmq/keepmq/internal/storage/store"
	"github.com/keepmq/keepmq/internal/storage/store/dbtest"
)

func TestMain(m *testing.M) { os.Exit(dbtest.Main(m)) }

const (
	ours   auth.OrgID = "ours00"
	theirs auth.OrgID = "theirs"
)

var root = iam.Actor{Principal: auth.Principal{Kind: auth.System, ID: "test"}, Admin: true}

// A world is the history of two organisations, whose counters the test sets.
type world struct {
	*Service
	now      time.Time
	counters map[auth.OrgID]Counters
	synced   engine.Durations
	asked    int
	broken   error
	Registry *registry.Registry
}

// breakable is a database whose changes can be told to fail.
type breakable struct {
	store.DB
	w *world
}

func (b breakable) Update(ctx context.Context, fn func(*store.Tx) error) error {
	if b.w.broken != nil {
		return b.w.broken
	}
	return b.DB.Update(ctx, fn)
}

func start(t *testing.T) *world {
	t.Helper()
	ctx := context.Background()
	base := registrytest.New(t)
	r := base.Registry
	for _, org := range []auth.OrgID{ours, theirs} {
		_, err := r.Orgs.CreateOrg(ctx, root, records.Org{ID: org})
		must(t, err)
	}
	w := &world{Registry: r, now: time.Date(2026, 5, 6, 7, 59, 0, 0, time.UTC), counters: map[auth.OrgID]Counters{}}
	w.Service = New(Config{DB: breakable{base.DB, w}, Devices: r.Devices, Log: base.Log, Now: func() time.Time { return w.now }, Synced: w.synced.Tally,
		All: func() iter.Seq2[auth.OrgID, Counters] { return maps.All(w.counters) },
		One: func(org auth.OrgID) Counters { w.asked++; return w.counters[org] }})
	return w
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// minute is the next minute, in which one organisation has come to c.
func (w *world) minute(t *testing.T, org auth.OrgID, c Counters) {
	t.Helper()
	w.now = w.now.Add(time.Minute)
	w.counters[org] = c
	must(t, w.write(context.Background(), w.now))
}

// has returns what a span shows, without the parts in which there is nothing.
func (w *world) has(t *testing.T, org auth.OrgID, name string) string {
	t.Helper()
	all, width, err := w.Over(context.Background(), root, org, name)
	must(t, err)
	if last := all[len(all)-1].At; w.now.Before(last) || w.now.Sub(last) >= width {
		t.Errorf("%s: the last part begins %v", name, last)
	}
	var b strings.Builder
	for i, p := range all {
		if i > 0 && !p.At.Equal(all[i-1].At.Add(width)) {
			t.Errorf("%s: part %d begins %v", name, i, p.At)
		}
		if at := p.At; p != (Point{At: at}) {
			fmt.Fprintf(&b, "%s %d %d/%d %d %d; ", at.Format("15:04"), p.Connections, p.In, p.Out, p.Bytes, p.Stored)
		}
	}
	return strings.TrimSuffix(b.String(), "; ")
}

func TestParts(t *testing.T) {
	w := start(t)
	w.minute(t, ours, Counters{Connections: 5, In: 100, Out: 200, Bytes: 3000, Stored: 50})
	w.minute(t, ours, Counters{Connections: 9, In: 150, Out: 210, Bytes: 4000, Stored: 70})
	w.minute(t, ours, Counters{Connections: 2, In: 149, Out: 215, Bytes: 4100, Stored: 60}) // one count lags behind
	w.minute(t, ours, Counters{In: 151, Out: 215, Bytes: 4100})
	for name, want := range map[string]string{
		"hour":  "08:00 5 100/200 3000 50; 08:01 9 50/10 1000 70; 08:02 2 0/5 100 60; 08:03 0 1/0 0 0",
		"day":   "08:00 9 151/215 4100 0",
		"month": "06:00 9 151/215 4100 0",
	} {
		if got := w.has(t, ours, name); got != want {
			t.Errorf("%s: %s\nwant %s", name, got, want)
		}
	}
	if got := w.has(t, theirs, "hour"); got != "" {
		t.Errorf("another organisation has %s", got)
	}

	// Slots are used again, and what was in them is not there any more.
	w.now = w.now.Add(time.Hour - time.Minute)
	if got := w.has(t, ours, "hour"); got != "08:03 0 1/0 0 0" {
		t.Errorf("later: %s", got)
	}
	w.minute(t, ours, Counters{Connections: 1, In: 160, Out: 215, Bytes: 4200})
	if got := w.has(t, ours, "hour"); got != "09:03 1 9/0 100 0" {
		t.Errorf("an hour later: %s", got)
	}
}

// The rows of an organisation are as many after a year as after a month.
func TestBounded(t *testing.T) {
	w := start(t)
	most := int64(0)
	for _, s := range spans {
		most += s.parts
	}
	for i := range int64(400) {
		w.now = w.now.Add(time.Duration(1+i%7*997) * time.Minute)
		w.counters[ours] = Counters{Connections: 1, In: i}
		must(t, w.write(context.Background(), w.now))
	}
	var rows int64
	must(t, w.DB.View(store.ForAll(context.Background()), func(tx *store.Tx) error {
		return tx.QueryRowContext(context.Background(), `SELECT COUNT(*) FROM history`).Scan(&rows)
	}))
	if rows < 100 || rows > most {
		t.Errorf("%d rows, at most %d are expected", rows, most)
	}
}

// What the store does not take comes with the next minute.
func TestStoreFails(t *testing.T) {
	w, ctx := start(t), context.Background()
	w.synced.Add(time.Second)
	w.now = w.now.Add(time.Minute)
	w.counters[ours], w.counters["nobody"], w.broken = Counters{Connections: 1, In: 10}, Counters{In: 1}, errors.New("the disk is full")
	if err := w.write(ctx, w.now); errs.CodeOf(err) != errs.Unavailable {
		t.Errorf("what could not be written: %v", err)
	}
	w.broken = nil
	w.minute(t, ours, Counters{Connections: 1, In: 15})
	if got := w.has(t, ours, "hour"); got != "08:01 1 15/0 0 0" {
		t.Errorf("got %s", got)
	}
	if all, _, err := w.Over(ctx, root, ours, "hour"); err != nil || all[59].KeptIn < time.Second || all[59].KeptIn > 2*time.Second {
		t.Errorf("kept in %v, %v", all[59].KeptIn, err)
	}
}

func TestWhoSees(t *testing.T) {
	w, ctx := start(t), context.Background()
	_, err := w.Devices.CreateGroup(ctx, root, records.Group{Org: ours, ID: "hall"})
	must(t, err)
	key := func(org auth.OrgID, role string, groups ...string) iam.Actor {
		a, _, err := w.Registry.Applications.CreateApplication(ctx, root, records.Application{Org: org, Role: role, Limited: groups != nil, Groups: groups})
		must(t, err)
		return iam.Actor{Principal: a.Principal()}
	}
	for name, x := range map[string]struct {
		who  iam.Actor
		code errs.Code
	}{
		"an owner":             {key(ours, rbac.Owner), 0},
		"a group only":         {key(ours, rbac.Owner, "hall"), errs.Denied},
		"without the right":    {key(ours, "PD_DEVICE_APP"), errs.Denied},
		"another organisation": {key(theirs, rbac.Owner), errs.NotFound},
	} {
		_, _, err := w.Over(ctx, x.who, ours, "day")
		_, now := w.Present(ctx, x.who, ours)
		if errs.CodeOf(err) != x.code || errs.CodeOf(now) != x.code {
			t.Errorf("%s: %v, %v", name, err, now)
		}
	}
	if _, _, err := w.Over(ctx, root, ours, "year"); errs.CodeOf(err) != errs.Invalid {
		t.Errorf("a year: %v", err)
	}
}

func TestPresent(t *testing.T) {
	w, ctx := start(t), context.Background()
	look := func() Moment {
		t.Helper()
		m, err := w.Present(ctx, root, ours)
		must(t, err)
		return m
	}
	w.counters[ours] = Counters{Connections: 3, In: 1000, Out: 10, Stored: 7}
	if m := look(); m.Connections != 3 || m.In != 0 || m.Stored != 7 || m.Most != 0 {
		t.Errorf("at first: %+v", m)
	}
	w.counters[ours] = Counters{Connections: 4, In: 1100, Out: 30}
	w.synced.Add(time.Millisecond)
	for range 5 {
		if m := look(); m.Connections != 3 {
			t.Errorf("at once: %+v", m)
		}
	}
	w.now = w.now.Add(2 * time.Second)
	if m := look(); m.Connections != 4 || m.In != 50 || m.Out != 10 || m.Half < time.Millisecond || m.Most > 2*time.Millisecond || w.asked != 2 {
		t.Errorf("later: %+v, counted %d times", m, w.asked)
	}
	w.forget()
	if len(w.recent) != 1 {
		t.Error("it is forgotten while somebody looks")
	}
	w.now = w.now.Add(time.Hour)
	w.forget()
	if m := look(); len(w.recent) != 1 || m.In != 0 {
		t.Errorf("an hour later: %+v", m)
	}
}

// Each minute is written when it is over, and what is left of the last one at the end.
func TestRun(t *testing.T) {
	dbtest.OnlySQLite(t, "a bubble has no network")
	synctest.Test(t, func(t *testing.T) {
		written := make(chan Counters, 10)
		counted := Counters{Connections: 1}
		s := New(Config{Log: slog.New(slog.DiscardHandler), Synced: func() engine.Tally { return engine.Tally{} },
			All: func() iter.Seq2[auth.OrgID, Counters] {
				written <- counted
				return func(func(auth.OrgID, Counters) bool) {}
			}})
		ctx, stop := context.WithCancel(t.Context())
		done := make(chan struct{})
		go func() { s.Run(ctx); close(done) }()
		time.Sleep(3*time.Minute + time.Second) // the bubble's clock
		stop()
		<-done
		if len(written) != 3 {
			t.Errorf("written %d times in three minutes", len(written))
		}
		must(t, s.Close(t.Context()))
		if len(written) != 4 {
			t.Error("the end is not written")
		}
	})
}
