package inflight

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"reflect"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
)

// fill admits requests of a caller until one is refused, and returns their tickets.
func fill(t *testing.T, b *Budget, who Caller, each amount) (all []*ticket) {
	for range 1000 {
		next := new(ticket)
		if b.run(t.Context(), next, who, each, false) != nil {
			return all
		}
		all = append(all, next)
	}
	t.Fatal("nothing is refused")
	return nil
}

func TestFloodLeavesRoom(t *testing.T) {
	for _, c := range []struct {
		name  string
		each  amount
		alone int
	}{
		{"requests", amount{requests: 1}, 32},
		{"uploads", amount{requests: 1, bytes: 1 << 20}, 8},
		{"reads", amount{requests: 1, reads: 1}, 4},
	} {
		b := New(64, 0)
		if n := len(fill(t, b, Caller{"a", "flood"}, c.each)); n != c.alone {
			t.Errorf("%s: one caller gets %d, want %d", c.name, n, c.alone)
		}
		if len(fill(t, b, Caller{"a", "owner"}, c.each)) == 0 {
			t.Errorf("%s: the same tenant's owner gets nothing", c.name)
		}
		for i := range 100 {
			fill(t, b, Caller{"a", fmt.Sprint("key", i)}, c.each)
		}
		if len(fill(t, b, Caller{"b", "key"}, c.each)) == 0 {
			t.Errorf("%s: a tenant with many keys leaves another nothing", c.name)
		}
	}
}

func TestWaiting(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, who, size := New(32, 0), Caller{"a", "key"}, int64(1<<30) // more than the whole budget
		release, err := b.Reserve(t.Context(), who, size)
		require.OK(t, err)
		start := time.Now()
		if _, err := b.Reserve(t.Context(), who, size); !errors.Is(err, ErrShare) || time.Since(start) != maxWait {
			t.Errorf("over its share: %v after %v", err, time.Since(start))
		}
		fill(t, b, Caller{"b", "key"}, amount{bytes: size})
		if _, err := b.Reserve(t.Context(), Caller{"c", "key"}, size); !errors.Is(err, ErrBusy) {
			t.Errorf("on a full server: %v", err)
		}
		time.AfterFunc(time.Second, release)
		if _, err := b.Reserve(t.Context(), who, size); err != nil {
			t.Errorf("room that comes in time: %v", err)
		}
	})
}

// However requests end, the budget is never exceeded, and all of it comes back.
func TestRandomRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, random := New(32, 8), rand.New(rand.NewPCG(1, 1))
		var running atomic.Int64
		var clients sync.WaitGroup
		for i := range 2000 {
			who := Caller{fmt.Sprint(random.IntN(8)), fmt.Sprint(random.IntN(3))}
			work := time.Duration(random.IntN(3000)) * time.Millisecond
			ctx, cancel := context.WithTimeout(t.Context(), time.Duration(random.IntN(3000))*time.Millisecond)
			r := httptest.NewRequestWithContext(ctx, http.MethodPost, "/", strings.NewReader(""))
			r.ContentLength = random.Int64N(400<<10) - 1
			h := b.Handler(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
				LimitBody(r, 1<<20)
				if Admit(r.Context(), who) != nil {
					return
				}
				if running.Add(1) > 32 {
					t.Error("too many requests run")
				}
				time.Sleep(work)
				running.Add(-1)
				if i%3 == 0 && Stream(r.Context()) == nil {
					time.Sleep(work)
				}
				if i%5 == 0 {
					panic(http.ErrAbortHandler)
				}
			}), func(*http.Request) string { return who.Name }, http.NotFound)
			clients.Go(func() {
				defer cancel()
				defer func() { _ = recover() }()
				h.ServeHTTP(httptest.NewRecorder(), r)
			})
			time.Sleep(10 * time.Millisecond)
		}
		clients.Wait()
		pools := func(b *Budget) []pool { return []pool{*b.anonymous, *b.waiting, *b.running, *b.streams} }
		if !reflect.DeepEqual(pools(b), pools(New(32, 8))) || len(b.queue) > 0 || b.Refused() == 0 {
			t.Errorf("at the end: %+v, %d waiting, %d refused", pools(b), len(b.queue), b.Refused())
		}
	})
}
