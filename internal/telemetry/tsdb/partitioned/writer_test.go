package partitioned

import (
	"context"
	"net"
	"sync"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

func (r *rig) newWriter(queue int) (*Writer, func()) {
	ws := OpenWriters(r.t.Context(), Config{
		Partitions: r.cfg.Partitions,
		Leading:    func() bool { return true },
		Dial:       func(_ context.Context, i int) (net.Conn, error) { return r.groups[i].dial((*Server).ServeWriters) },
	})
	r.t.Cleanup(func() { require.OK(r.t, ws.Close()) })
	if !r.TakesWriters(testOrg) {
		r.t.Fatal("the organisation takes no writers")
	}
	_, err := r.Orgs() // connects control
	require.OK(r.t, err)
	grant, revoke := r.Grant(testOrg, queue)
	return ws.For(grant), revoke
}

func TestDeposedWritersAreRefused(t *testing.T) {
	t.Parallel()
	r := newRig(t, newRing(t), 3, 0)
	write := func(w *Writer, offset uint64) error {
		_, err := w.Append(t.Context(), fleet(20, int64(offset)), offset, r.limit)
		return err
	}
	first, revoke := r.newWriter(1)
	require.OK(t, write(first, 1))
	revoke()
	if write(first, 2) == nil {
		t.Error("a revoked grant works")
	}
	second, _ := r.newWriter(1)
	r.groups[0].elect()
	require.OK(t, write(second, 3))
	r.electControl()
	third, _ := r.newWriter(1)
	if write(second, 4) == nil {
		t.Error("the grant of a deposed control works")
	}
	if at, err := third.Position(t.Context()); at != 3 || err != nil {
		t.Errorf("the position is %d: %v", at, err)
	}
}

func TestWritersShareTheLimit(t *testing.T) {
	t.Parallel()
	r := newRig(t, newRing(t), 3, 0)
	r.limit.Channels = 25
	all := fleet(40, 1)
	add(t, r, all[:1])
	for queue := range 3 {
		w, _ := r.newWriter(queue)
		_, err := w.Append(t.Context(), all[10*queue:][:10], 1, r.limit)
		require.OK(t, err)
	}
	add(t, r, all)
	if n, err := r.Channels(t.Context(), testOrg); n != 25 || err != nil {
		t.Errorf("there are %d channels: %v", n, err)
	}
}

// A backup that is taken while writers run has every event up to each queue's position.
func TestBackupBesideWriters(t *testing.T) {
	t.Parallel()
	const queues, events = 3, 40
	r, ctx := newRig(t, newRing(t), 4, 0), t.Context()
	var writing sync.WaitGroup
	defer writing.Wait()
	for queue := range queues {
		w, _ := r.newWriter(queue)
		writing.Go(func() {
			for i := range events {
				if _, err := w.Append(ctx, []tsdb.Reading{{Name: nameOf(queue*events + i), Time: 1}}, uint64(i+1), r.limit); err != nil {
					t.Error(err)
				}
			}
		})
	}
	single := openStore(t, r.ring, newReplica(t))
	for backedUp := 0; backedUp < queues*events && !t.Failed(); {
		restore(t, r, single)
		status, err := single.Status(ctx, testOrg)
		require.OK(t, err)
		backedUp = 0
		for _, p := range status.Progress {
			backedUp += int(p.Position)
		}
		if int64(backedUp) != status.Usage.Channels {
			t.Fatalf("the backup has %d events, but vouches for %d", status.Usage.Channels, backedUp)
		}
	}
}
