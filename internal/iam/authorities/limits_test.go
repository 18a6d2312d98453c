package authorities

import (
	"context"
	"fmt"
	"log/slog"
	"math/big"
	"sync"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
)

func TestListLimits(t *testing.T) {
	var l lists
	enter := func(authority string, id int, loading bool) error {
		_, _, err := l.enter(listKey{"abc123", authority, fmt.Sprint(id)}, &revocationList{loading: loading})
		return err
	}
	for i := range maxLists {
		check(t, enter("a", i, false))
	}
	wantCode(t, enter("a", maxLists, false), errs.Denied)
	for i := range newListsOfOrg {
		check(t, enter("b", i, true))
	}
	wantCode(t, enter("b", newListsOfOrg, true), errs.Unavailable)
	for i, want := range []bool{true, true, false} {
		if k := (listKey{"abc123", "a", fmt.Sprint(i)}); l.reserve(k, l.all[k], maxList) != want {
			t.Errorf("list %d: want room = %v", i, want)
		}
	}
}

func TestSlowListsHoldUpNoOtherOrganisation(t *testing.T) {
	w := &Service{core: &iam.Core{Clock: time.Now, Log: slog.New(slog.DiscardHandler)}}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	w.core.Fetch = func(ctx context.Context, url string, _ int64) ([]byte, error) {
		if url == "fast" {
			cancel()
		}
		<-ctx.Done()
		return nil, ctx.Err()
	}
	var wg sync.WaitGroup
	for i := range 2 * listsAtOnce {
		_, _, err := w.lists.enter(listKey{"slow00", "a", fmt.Sprint(i)}, &revocationList{})
		check(t, err)
	}
	RefreshLists(ctx, w, &wg)
	_, _, err := w.lists.enter(listKey{"fast00", "b", "1"}, &revocationList{url: "fast"})
	check(t, err)
	RefreshLists(ctx, w, &wg)
	wg.Wait() // only the fast list ends the others
}

// Whoever waits for an answer holds a place that others want, so that few may; and
// no organisation waits for another's.
func TestOutsideResponderBounded(t *testing.T) {
	var s statuses
	for i := range askedAtOnce {
		if _, first, err := s.enter(statusKey{"aaaaaa", "1", big.NewInt(int64(i)).String()}, 1000, &certStatus{}); !first || err != nil {
			t.Fatalf("%d: %v, %v", i, first, err)
		}
	}
	_, _, err := s.enter(statusKey{"aaaaaa", "1", "x"}, 1000, &certStatus{})
	wantCode(t, err, errs.Unavailable)
	if _, first, err := s.enter(statusKey{"aaaaaa", "1", "1"}, 1000, &certStatus{}); first || err != nil {
		t.Errorf("the same again: %v, %v", first, err)
	}
	if _, _, err = s.enter(statusKey{"bbbbbb", "2", "x"}, 1000, &certStatus{}); err != nil {
		t.Errorf("another organisation: %v", err)
	}
	s.leave("aaaaaa")
	if _, _, err = s.enter(statusKey{"aaaaaa", "1", "x"}, 1000, &certStatus{}); err != nil {
		t.Errorf("when one has left: %v", err)
	}
}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func wantCode(t testing.TB, err error, code errs.Code) {
	t.Helper()
	if err == nil || errs.CodeOf(err) != code {
		t.Fatalf("error %v has code %d, want %d", err, errs.CodeOf(err), code)
	}
	if errs.Message(err) == "" {
		t.Fatalf("error %v has no message for its owner", err)
	}
}
