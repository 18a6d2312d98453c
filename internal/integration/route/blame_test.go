package route

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/integration/route/delivery"
	"github.com/keepmq/keepmq/internal/mqtt/quota"
)

func numbers(from, to int) (all []string) {
	for n := from; n < to; n++ {
		all = append(all, strconv.Itoa(n))
	}
	return all
}

// atOnce publishes so that a route finds all the messages in its backlog.
func (f *fixture) atOnce(name string, payloads ...string) {
	f.t.Helper()
	require.OK(f.t, f.SetPaused(f.t.Context(), f.owner, ours, name, true))
	f.cfg.Runner.Await(f.t.Context())
	f.publish(meter1, payloads...)
	require.OK(f.t, f.SetPaused(f.t.Context(), f.owner, ours, name, false))
	f.cfg.Runner.Await(f.t.Context())
}

// behind returns a route to the receiver through a proxy, which answers a request itself if refuses says so.
func (f *fixture) behind(refuses func(w http.ResponseWriter, body string) bool) Spec {
	proxy := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		if err == nil && !refuses(w, string(body)) {
			r.Body = io.NopCloser(bytes.NewReader(body))
			f.receive(w, r)
		}
	}))
	f.t.Cleanup(proxy.Close)
	spec := f.toReceiver("site/#")
	spec.To = proxy.URL + "/in/key-in-the-path"
	return spec
}

func crashes(w http.ResponseWriter, body string) bool {
	if !strings.Contains(body, "crash") {
		return false
	}
	http.Error(w, "TypeError at /in/key-in-the-path", http.StatusInternalServerError)
	return true
}

// The first few are taken for bad messages, and follow by themselves once the receiver is mended.
func TestReceiverThatRefusesEverything(t *testing.T) {
	f := start(t)
	f.status.Store(http.StatusBadRequest)
	f.create("out", f.toReceiver("site/#"))
	for _, payload := range numbers(0, 3) {
		f.publish(meter1, payload)
		f.await("out", idle)
	}
	f.publish(meter1, "3", "4")
	f.await("out", func(s delivery.Status) bool { return s.State == delivery.Retrying && s.Lag == 2 && s.Failed == 3 })
	f.alerted("route.failing")
	f.status.Store(http.StatusOK)
	f.await("out", func(s delivery.Status) bool { return idle(s) && s.Failed == 0 })
	if got := f.payloads(); !slices.Equal(slices.Sorted(slices.Values(got)), numbers(0, 5)) {
		t.Errorf("received %q", got)
	}
}

func (f *fixture) payloads() (all []string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, d := range f.received {
		all = append(all, string(d.Payload))
	}
	return all
}

// The message that shows it comes after more than a batch of others, which the condition leaves out.
func TestMessageThatCrashesTheReceiver(t *testing.T) {
	f := start(t)
	spec := f.behind(crashes)
	spec.Where = "$ != 0"
	f.create("out", spec)
	f.atOnce("out", slices.Concat([]string{`"crash"`}, slices.Repeat([]string{"0"}, maxHTTPSBatch), []string{"1"})...)
	if s := f.await("out", idle); s.Failed != 1 || s.Rejected != 1 || s.Delivered != 1 || s.Filtered != maxHTTPSBatch {
		t.Errorf("status %+v", s)
	}
	f.has("1")
	if reason := f.failures(f.owner, "out")[0].Reason; !strings.HasSuffix(reason, "500: TypeError at /in/…") {
		t.Errorf("the reason is %q", reason)
	}
}

// It may quote a payload.
func TestReceiversTextIsOnlyForThoseWhoMayReceive(t *testing.T) {
	f := start(t)
	f.create("out", f.behind(crashes))
	f.publish(meter1, `"crash"`)
	if s := f.await("out", in(delivery.Retrying)); !strings.Contains(s.Error, "TypeError") {
		t.Errorf("status %+v", s)
	}
	r, err := f.Get(t.Context(), f.key(records.Application{Org: ours, Role: "auditor"}), ours, "out")
	require.OK(t, err)
	f.stop()
	if seen := fmt.Sprint(r.Status) + f.log.String(); strings.Contains(seen, "TypeError") {
		t.Errorf("an auditor and the log have %s", seen)
	}
}

func TestRequestsShrinkToTheReceiversLimit(t *testing.T) {
	f := start(t)
	var refusals atomic.Int64
	f.create("out", f.behind(func(w http.ResponseWriter, body string) bool {
		tooLarge := strings.Count(body, `"id"`) > 30
		if tooLarge {
			refusals.Add(1)
			w.WriteHeader(http.StatusRequestEntityTooLarge)
		}
		return tooLarge
	}))
	f.atOnce("out", numbers(0, 100)...)
	f.await("out", idle)
	f.status.Store(http.StatusServiceUnavailable)
	f.publish(meter1, numbers(100, 200)...)
	f.status.Store(http.StatusOK)
	f.await("out", idle)
	f.has(numbers(0, 200)...)
	if n := refusals.Load(); n != 3 {
		t.Errorf("%d requests were too large, want only those of the first hundred and its halves", n)
	}
}

func TestSkip(t *testing.T) {
	f := start(t)
	ctx := t.Context()
	f.create("out", f.behind(func(w http.ResponseWriter, body string) bool {
		stuck := strings.Contains(body, "stuck")
		if stuck {
			w.Header().Set("Location", "https://new.example/in")
			w.WriteHeader(http.StatusPermanentRedirect)
		}
		return stuck
	}))
	_, err := f.Skip(ctx, f.owner, ours, "out", 1)
	f.refused(err, errs.Conflict, "no message holds up")
	f.atOnce("out", `"stuck"`, `"stuck too"`, "1")
	if s := f.await("out", in(delivery.Retrying)); !strings.Contains(s.Error, "308: it has moved to https://new.example/in") {
		t.Errorf("status %+v", s)
	}
	_, err = f.Skip(ctx, f.key(records.Application{Org: theirs, Role: rbac.Owner}), ours, "out", 1)
	f.refused(err, errs.NotFound, "")
	_, err = f.Skip(ctx, f.key(records.Application{Org: ours, Role: "auditor"}), ours, "out", 1)
	f.refused(err, errs.Denied, "bridge:write")
	_, err = f.Skip(ctx, f.owner, ours, "out", 0)
	f.refused(err, errs.Invalid, "count")

	if n, err := f.Skip(ctx, f.owner, ours, "out", 2); n != 2 || err != nil {
		t.Fatalf("skipped %d: %v", n, err)
	}
	f.await("out", idle)
	f.has("1")
	if failed := f.failures(f.owner, "out"); len(failed) != 2 || string(failed[0].Payload) != `"stuck"` {
		t.Errorf("failed: %+v", failed)
	}
}

func TestFullListDropsNothingWhileTheBacklogHasRoom(t *testing.T) {
	f := start(t)
	f.limits.Store(new(quota.Defaults().With(quota.OrgQueue, 10*minBacklogShares)))
	f.create("out", Spec{From: "site/#", Where: "true", To: "topic:out"})
	for i := range 6 {
		f.publish(meter1, strconv.Itoa(i)+strings.Repeat("x", 5<<20))
	}
	s := f.await("out", func(s delivery.Status) bool { return s.State == delivery.Retrying && s.Lag == 1 })
	if s.Dropped() != 0 || s.Failed != 5 || !strings.Contains(s.Error, "is full") {
		t.Errorf("status %+v", s)
	}
	f.alerted("route.failing")
	_, err := f.Discard(t.Context(), f.owner, ours, "out", f.failures(f.owner, "out")[0].ID)
	require.OK(t, err)
	f.await("out", func(s delivery.Status) bool { return s.State == delivery.Retrying && s.Lag == 0 })

	f.publish(meter1, numbers(0, 10)...)
	if s := f.await("out", idle); s.DroppedFailed != 1 || s.DroppedFull != 0 || s.Delivered != 10 {
		t.Errorf("with a full backlog: %+v", s)
	}
}

// A timeout narrows the requests down to one message. Those before it are neither skipped nor sent again.
func TestSkipInTheMiddleOfABatch(t *testing.T) {
	f := start(t)
	f.create("out", f.behind(func(w http.ResponseWriter, body string) bool {
		slow := strings.Contains(body, "slow")
		if slow {
			w.WriteHeader(http.StatusGatewayTimeout)
		}
		return slow
	}))
	f.atOnce("out", "0", "1", `"slow"`, "2")
	f.await("out", func(s delivery.Status) bool { return s.State == delivery.Retrying && s.Delivered == 2 && s.Lag == 2 })
	if n, err := f.Skip(t.Context(), f.owner, ours, "out", 1); n != 1 || err != nil {
		t.Fatalf("skipped %d: %v", n, err)
	}
	f.await("out", idle)
	f.has("0", "1", "2")
}

func TestRefusingReceiverIsSpared(t *testing.T) {
	f := start(t)
	sizes := make(chan int, 10*maxHTTPSBatch)
	f.status.Store(http.StatusGone)
	f.create("out", f.behind(func(_ http.ResponseWriter, body string) bool {
		sizes <- strings.Count(body, `"id"`)
		return false
	}))
	f.atOnce("out", numbers(0, maxHTTPSBatch)...)
	if first, second := <-sizes, <-sizes; first != maxHTTPSBatch || second != 16 {
		t.Errorf("the attempts had %d and %d messages", first, second)
	}
	for range 2 {
		if n, err := f.Skip(t.Context(), f.owner, ours, "out", 100); n != 100 || err != nil {
			t.Fatalf("skipped %d: %v", n, err)
		}
	}
	f.status.Store(http.StatusOK)
	f.await("out", idle)
	f.has(numbers(200, maxHTTPSBatch)...)
}
