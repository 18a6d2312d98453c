package require_test

import (
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
)

// A recorder keeps the message with which a helper would have ended the test.
type recorder struct{ failure string }

func (*recorder) Helper() {}

func (r *recorder) Fatalf(format string, args ...any) { r.failure = fmt.Sprintf(format, args...) }

func TestOK(t *testing.T) {
	for want, err := range map[string]error{"": nil, "the disk is 100% full": errors.New("the disk is 100% full")} {
		var r recorder
		require.OK(&r, err)
		if r.failure != want {
			t.Errorf("got the failure %q, want %q", r.failure, want)
		}
	}
}

func TestValue(t *testing.T) {
	if got := require.Value(7, nil); got != 7 {
		t.Errorf("got %d, want 7", got)
	}
	refused := errors.New("refused")
	defer func() {
		if got := recover(); got != refused {
			t.Errorf("got the panic %v, want %v", got, refused)
		}
	}()
	require.Value(7, refused)
}

func TestPoll(t *testing.T) {
	const ms = time.Millisecond
	for _, c := range []struct {
		name                string
		timeout, holdsAfter time.Duration
		want                bool
		earliest, latest    time.Duration // when Poll returns
	}{
		{"at once", time.Minute, 0, true, 0, 0},
		{"without a timeout", 0, 0, true, 0, 0},
		{"a short wait has short pauses", time.Minute, 10 * ms, true, 10 * ms, 15 * ms},
		{"pauses stop growing", time.Minute, 30 * time.Second, true, 30 * time.Second, 30*time.Second + 100*ms},
		{"just in time", time.Minute, time.Minute, true, time.Minute, time.Minute},
		{"just too late", time.Minute, time.Minute + 1, false, time.Minute, time.Minute},
	} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			got := require.Poll(c.timeout, func() bool { return time.Since(began) >= c.holdsAfter })
			took := time.Since(began)
			if got != c.want || took < c.earliest || took > c.latest {
				t.Errorf("%s: got %v after %v, want %v after %v to %v", c.name, got, took, c.want, c.earliest, c.latest)
			}
		})
	}
}

func TestEventually(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		calls := 0
		require.Eventually(t, time.Second, "the third call", func() bool {
			calls++
			return calls == 3
		})
		if calls != 3 {
			t.Errorf("got %d calls, want 3", calls)
		}

		var r recorder
		require.Eventually(&r, time.Second, "the queue is empty", func() bool { return false })
		if want := `timed out after 1s waiting for "the queue is empty"`; r.failure != want {
			t.Errorf("got the failure %q, want %q", r.failure, want)
		}
	})
}

func TestEventuallyOK(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		connect := func() error {
			if waited := time.Since(began); waited < 2*time.Second {
				return fmt.Errorf("refused at %v", waited)
			}
			return nil
		}
		var r recorder
		require.EventuallyOK(&r, time.Second, "the server listens", connect)
		if want := `timed out after 1s waiting for "the server listens": refused at 1s`; r.failure != want {
			t.Errorf("got the failure %q, want %q", r.failure, want)
		}
		require.EventuallyOK(t, time.Minute, "the server listens", connect)
	})
}
