package fairqueue

import (
	"context"
	"slices"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

func TestTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var turns Queue
		ctx, cancel := context.WithCancel(t.Context())
		var served []auth.OrgID
		var releases []func()
		var mu sync.Mutex
		for _, org := range []auth.OrgID{"a", "a", "a", "a", "b", "b", "c", "c", "d"} {
			go func() {
				release, err := turns.Take(ctx, org)
				if err != nil {
					if errs.CodeOf(err) != errs.Unavailable {
						t.Error(err)
					}
					return
				}
				mu.Lock()
				defer mu.Unlock()
				served, releases = append(served, org), append(releases, release)
			}()
			synctest.Wait()
		}
		expect := func(want ...auth.OrgID) {
			t.Helper()
			synctest.Wait()
			if !slices.Equal(served, want) {
				t.Fatalf("served %v, want %v", served, want)
			}
		}
		expect("a", "a", "b", "c") // the last turns are kept for those who have none
		releases[2]()
		expect("a", "a", "b", "c", "d") // although b asked again before d did
		releases[0]()
		expect("a", "a", "b", "c", "d", "b")

		cancel()
		synctest.Wait()
		for _, i := range []int{1, 3, 4, 5} {
			releases[i]()
		}
		if turns.Len() != 0 || len(turns.orgs) != 0 {
			t.Errorf("in the end %d requests of %d organisations are left", turns.Len(), len(turns.orgs))
		}
	})
}
