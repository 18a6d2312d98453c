package history

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/time/rate"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/base/warning"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/mapping"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
	"github.com/keepmq/keepmq/internal/storage/engine"
	"github.com/keepmq/keepmq/internal/storage/store"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

// A faultyStore counts commits, and fails the next one on request.
type faultyStore struct {
	tsdb.Database
	commits               atomic.Int64
	failBefore, failAfter atomic.Bool
}

func (s *faultyStore) Append(ctx context.Context, org auth.OrgID, readings []tsdb.Reading, at *tsdb.Position) ([]tsdb.Outcome, error) {
	if s.failBefore.Swap(false) {
		return nil, errs.E(errs.Unavailable, "the disk is full")
	}
	s.commits.Add(1)
	outcomes, err := s.Database.Append(ctx, org, readings, at)
	if s.failAfter.Swap(false) {
		return nil, errs.E(errs.Unavailable, "the answer is lost")
	}
	return outcomes, err
}

// A buffering is a recording whose intake has used up its direct commits. The test takes its steps.
type buffering struct {
	*recording
	in     *intake
	store  *faultyStore
	judged int
}

func newBuffering(t *testing.T) *buffering { return bufferingOf(newRecording(t, false)) }

func bufferingOf(r *recording) *buffering {
	h := &buffering{recording: r}
	h.in = h.recorders[recordedOrg].local[0]
	h.in.stop()
	h.in.buffer.direct = rate.NewLimiter(0, 0)
	h.store = &faultyStore{Database: h.Store}
	h.Store = h.store
	h.Observe = func(_ context.Context, _ auth.OrgID, readings []tsdb.Reading) error {
		h.judged += len(readings)
		return nil
	}
	return h
}

// send has the intake take one event. The buffer does not become due by itself, however slow the machine is.
func (h *buffering) send(qos byte, payload string) error {
	h.publish("hall", qos, payload)
	h.acks.Wait()
	return h.step(time.Hour)
}

func (h *buffering) step(dueIn time.Duration) error {
	if h.in.buffer.isOpen() {
		h.in.buffer.due = time.Now().Add(dueIn)
	}
	_, err := h.in.step(life(recordedOrg))
	return err
}

func (h *buffering) want(commits, queued int64) {
	h.t.Helper()
	stats, err := h.local.Stats(h.t.Context(), owner(recordedOrg))
	require.OK(h.t, err)
	if got := h.store.commits.Load(); got != commits || stats.Queued != queued {
		h.t.Fatalf("%d commits and %d queued events, want %d and %d", got, stats.Queued, commits, queued)
	}
}

func (h *buffering) wantValues(want ...string) {
	h.t.Helper()
	if got := h.values("hall"); !slices.Equal(got, want) {
		h.t.Fatalf("recorded %v, want %v", got, want)
	}
}

func TestBufferedEventsAreJudgedAndStayQueued(t *testing.T) {
	t.Parallel()
	h := newBuffering(t)
	require.OK(t, h.send(1, "1"))
	require.OK(t, h.send(1, "2"))
	h.want(0, 2)
	if h.judged != 2 {
		t.Errorf("the alarms have seen %d readings", h.judged)
	}
	polled := time.Now().UnixMilli()
	h.Poll(recordedOrg)
	require.OK(t, h.step(time.Hour))
	if p, _ := h.Progress(recordedOrg); p.Through < polled {
		t.Error("buffered events hold up the alarms that depend on time")
	}
	require.OK(t, h.step(0))
	h.want(1, 0)
	h.wantValues("1", "2")
}

func TestBufferIsFlushedWhenItMatters(t *testing.T) {
	t.Parallel()
	h := newBuffering(t)
	require.OK(t, h.send(1, "1"))
	h.wantValues("1")

	require.OK(t, h.send(1, "2"))
	require.OK(t, h.Store.Delete(t.Context(), recordedOrg, tsdb.Name{Source: "hall"}))
	h.wantValues()

	require.OK(t, h.send(1, "3"))
	require.OK(t, h.send(0, "4"))
	require.OK(t, h.send(1, "5"))
	h.want(2, 4)
	h.stop()
	h.want(3, 0)
	h.wantValues("3", "4", "5")
}

func TestBufferLeavesRoomInASmallQueue(t *testing.T) {
	t.Parallel()
	h := newBuffering(t)
	_, err := h.base.Registry.Limits.SetOrgLimits(t.Context(), administrator, recordedOrg, map[string]any{"org.queue": 200})
	require.OK(t, err)
	require.OK(t, h.send(1, "1"))
	require.OK(t, h.send(1, "2"))
	h.want(0, 2)
	require.OK(t, h.send(1, "3"))
	h.want(1, 0)
}

func TestBufferedEventsAreRecordedOnceDespiteFailures(t *testing.T) {
	t.Parallel()
	h, random := newBuffering(t), rand.New(rand.NewPCG(1, 0))
	var sent []string
	for range 400 {
		switch random.IntN(12) {
		case 0:
			h.store.failBefore.Store(true)
		case 1:
			h.store.failAfter.Store(true)
		case 2, 3:
			h.values("hall")
		case 4:
			_ = h.step(0) // the next step tries again
		case 5:
			h.in.stop()
		default:
			sent = append(sent, fmt.Sprint(len(sent)))
			_ = h.send(1, sent[len(sent)-1])
		}
	}
	h.store.failBefore.Store(false)
	h.store.failAfter.Store(false)
	h.in.stop()
	require.OK(t, h.step(0))
	h.wantValues(sent...)
}

func TestBufferedQoS0IsReportedIfItIsLost(t *testing.T) {
	t.Parallel()
	h := newBuffering(t)
	require.OK(t, h.send(0, "1"))
	h.wantValues("1") // a query has flushed it
	require.OK(t, h.send(0, "2"))
	require.OK(t, h.send(1, "3"))
	require.OK(t, h.send(0, "4"))
	h.store.failBefore.Store(true)
	if h.step(0) == nil {
		t.Fatal("the commit has not failed")
	}
	require.OK(t, h.send(0, "5"))
	h.stop()
	h.wantValues("1", "3", "5")
	if alerts, lost := h.reported(); lost != 2 {
		t.Errorf("%d events are reported as lost, want 2: %q", lost, alerts)
	}
}

func TestPresetsAreBufferedIfTheirEventsCanBeReadAgain(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		retained bool
		qos      byte
		commits  int64
	}{
		"the declaration is retained": {retained: true, qos: 1},
		"it is not":                   {qos: 1, commits: 2},
		"nothing is read again":       {qos: 0},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRecording(t, false)
			ctx := store.ForOrg(t.Context(), string(recordedOrg))
			require.OK(t, r.Paused(ctx, recordedOrg, func() error {
				r.usePartitionedEngine()
				homie := records.DeviceType{Org: recordedOrg, ID: "homie", Mapping: &mapping.Mapping{Preset: "homie", Register: 10}}
				_, err := r.Devices.CreateDeviceType(ctx, administrator, homie)
				return err
			}))
			h := bufferingOf(r)
			to, err := topic.ParseName("homie/lamp/light/power/$datatype")
			require.OK(t, err)
			from := auth.Principal{Org: recordedOrg, Kind: auth.User, ID: "u"}
			require.OK(t, h.step(time.Hour)) // the decoders read what is retained so far
			h.local.Publish(ctx, &engine.Message{Org: recordedOrg, Topic: to, Payload: []byte("float"), Retain: c.retained, From: from}, nil)
			require.OK(t, h.step(time.Hour))
			for _, value := range []string{"1", "2"} {
				h.publish("homie/lamp/light/power", c.qos, value)
				h.acks.Wait()
				require.OK(t, h.step(time.Hour))
			}
			if got := h.store.commits.Load(); got != c.commits {
				t.Errorf("%d commits, want %d", got, c.commits)
			}
			if got := h.values("homie:lamp"); !slices.Equal(got, []string{"1", "2"}) {
				t.Errorf("recorded %v", got)
			}
		})
	}
}

func TestQueriesFlushTheBuffersOfWorkers(t *testing.T) {
	t.Parallel()
	h, _ := newRecordingOnLeaders(t)
	stored := make(chan struct{}, 1)
	h.OnDigest(func(auth.OrgID, *Digest) { stored <- struct{}{} })
	found, _ := h.running.Load(recordedOrg)
	var want []string
	for buffered := 0; buffered < 3; {
		if len(want) > 3*directBurst {
			t.Fatal("no worker buffers")
		}
		want = append(want, fmt.Sprint(len(want)))
		h.publish("site/1", byte(len(want)%2), want[len(want)-1])
		<-stored
		if slices.ContainsFunc(found.(*recorder).remote, (*delegate).mayHaveBuffered) {
			buffered++
		}
		if got := h.values("meter:1"); !slices.Equal(got, want) {
			t.Fatalf("recorded %v, want %v", got, want)
		}
	}
}

// deleteHall deletes the source hall while one of its events is buffered and another is still queued.
// It returns the warnings. The intake runs only if running is set.
func (h *buffering) deleteHall(running bool) []string {
	require.OK(h.t, h.send(1, "1"))
	h.publish("hall", 1, "2")
	h.acks.Wait()
	if running {
		h.in.start()
		h.publish("hall", 1, "3")
		h.acks.Wait()
	}
	ctx, warnings := warning.Collect(h.t.Context())
	require.OK(h.t, h.Delete(ctx, administrator, recordedOrg, "hall", ""))
	return warnings.Texts()
}

func TestDeletionCoversAcknowledgedEvents(t *testing.T) {
	t.Parallel()
	h := newBuffering(t)
	h.awaitFor = time.Minute // so that no machine is too slow
	if warnings := h.deleteHall(true); len(warnings) > 0 {
		t.Errorf("with a recorder that keeps up, the deletion warns: %q", warnings)
	}
	h.finish()
	h.wantValues()
}

func TestDeletionWarnsOfEventsThatAreStillQueued(t *testing.T) {
	t.Parallel()
	h := newBuffering(t)
	h.awaitFor = 100 * time.Millisecond
	warnings := h.deleteHall(false)
	if len(warnings) != 1 || !strings.Contains(warnings[0], "may appear later") {
		t.Errorf("with a stalled recorder, the warnings are %q", warnings)
	}
	h.wantValues() // the buffered event is gone
	h.in.start()
	h.finish()
	h.wantValues("2") // as the warning says
}
