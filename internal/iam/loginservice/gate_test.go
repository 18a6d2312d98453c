package loginservice

import (
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/keepmq/keepmq/internal/iam/loginservice/httpauth"
)

func TestWaitingIsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, began := newGate(), time.Now()
		var refused atomic.Int64
		var all sync.WaitGroup
		for range maxCalls + maxWaiting + 5 {
			all.Go(func() {
				if g.enter(t.Context()) != nil {
					refused.Add(1)
				}
			})
			synctest.Wait()
		}
		atOnce := refused.Load()
		all.Wait()
		if atOnce != 5 || refused.Load() != maxWaiting+5 || time.Since(began) != queueTime {
			t.Errorf("%d refused at once, and %d after %v", atOnce, refused.Load(), time.Since(began))
		}
	})
}

func TestCacheIsBounded(t *testing.T) {
	var c answerCache
	now := time.Now()
	large := httpauth.Verdict{Allowed: true, ACL: httpauth.ACL{{Filter: strings.Repeat("a", 1<<20)}}}
	for i := range 100 {
		a, _ := c.claim(strconv.Itoa(i), now)
		a.verdict = large
		c.finish(strconv.Itoa(i), a, now)
	}
	held := len(c.entries)
	c.sweep(now.Add(allowedFor))
	if held != maxCacheBytes>>20 || c.bytes != 0 || c.entries != nil {
		t.Errorf("it held %d verdicts, and keeps %d bytes", held, c.bytes)
	}
}
