package embedded_test

import (
	"bytes"
	"math/rand/v2"
	"reflect"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/storage/engine"
	"github.com/keepmq/keepmq/internal/storage/engine/embedded"
)

func collectRecords(t *testing.T, records engine.Records) (all [][2][]byte) {
	require.OK(t, records(func(key, value []byte) error {
		all = append(all, [2][]byte{bytes.Clone(key), bytes.Clone(value)})
		return nil
	}))
	return all
}

// Whatever is done to the queues, a range of an export whose version is the same has the same records.
func TestVersionChangesWithTheRecords(t *testing.T) {
	ctx, random := t.Context(), rand.New(rand.NewPCG(1, 2))
	var ahead atomic.Int64 // of the engine's clock
	o := options(vfs.NewMem())
	o.Now = func() time.Time { return time.Now().Add(time.Duration(ahead.Load())) }
	e, err := embedded.Open(ctx, o)
	require.OK(t, err)
	defer e.Close()
	clients := []string{"0", "1", "2", "3"}
	await := func(call func(done func(error))) {
		result := make(chan error, 1)
		call(func(err error) { result <- err })
		require.OK(t, <-result)
	}
	publish := func(name string) {
		m := msg(t, name, time.Now().Format("05.000000000"), byte(1+random.IntN(2)))
		m.Org = "a"
		if random.IntN(4) == 0 {
			m.Expires = o.Now().Add(time.Minute)
		}
		await(func(done func(error)) { e.Publish(ctx, m, done) })
	}
	open := func(client string, clean bool) engine.Session {
		claim := engine.Claim{ID: id(client), Clean: clean, Expiry: engine.Forever, Queue: 10_000, Sink: &quiet{}}
		claim.ID.Owner.Org = "a"
		if client == clients[0] {
			claim.Queue, claim.DropOldest = 6, true
		}
		claimed, err := e.Claim(ctx, claim)
		require.OK(t, err)
		s := claimed.Session
		subscribe(t, s, client, 2)
		subscribe(t, s, "shared", 2)
		return s
	}
	snapshot := func() *embedded.Snapshot {
		s, resume, err := e.Snapshot()
		require.OK(t, err)
		resume()
		return s.(*embedded.Snapshot)
	}
	for _, client := range clients {
		open(client, false)
	}
	unchanged := 0
	for step := range 150 {
		before := snapshot()
		old := collectRecords(t, before.Export(ctx, "a"))
		client := clients[random.IntN(len(clients))]
		switch action := random.IntN(20); {
		case action == 0:
			open(client, true)
		case action == 1: // a restore that brings other content under the same keys and cursors
			require.OK(t, e.Import(ctx, "a", func(add func(key, value []byte) error) error {
				for _, record := range old {
					value := bytes.Clone(record[1])
					if record[0][1] == 'm' {
						value[len(value)-1]++
					}
					require.OK(t, add(record[0], value))
				}
				return nil
			}, func() error { return nil }))
			restored := snapshot()
			compareVersions(t, step, before, restored, old)
			require.OK(t, restored.Close())
			require.OK(t, e.Import(ctx, "a", before.Export(ctx, "a"), func() error { return nil }))
		case action < 8:
			ahead.Add(int64(20 * time.Second)) // reading removes what has expired
			s := open(client, false)
			entries, err := s.Read(ctx, 0, make([]engine.Entry, 0, 64))
			require.OK(t, err)
			if len(entries) > 0 && action < 5 {
				s.Ack(entries[random.IntN(len(entries))].Offset)
			} else if len(entries) > 0 && entries[0].Delivery.QoS == 2 && !entries[0].Released {
				await(func(done func(error)) { s.Release(entries[0].Offset, done) })
			}
			subscribe(t, s, "other", 1) // waits for a commit
		case action < 12:
			publish("shared")
		default:
			publish(client)
		}
		now := snapshot()
		unchanged += compareVersions(t, step, before, now, old)
		require.OK(t, before.Close())
		require.OK(t, now.Close())
	}
	if unchanged == 0 {
		t.Error("no range kept its version")
	}
}

// compareVersions checks ranges of the old records, and returns how many have kept their version.
func compareVersions(t *testing.T, step int, before, now *embedded.Snapshot, old [][2][]byte) (unchanged int) {
	const length = 3
	ctx := t.Context()
	for i := 0; i+length < len(old); i += length {
		after, want := old[i][0], old[i+1:i+1+length]
		was, err := before.Version(ctx, "a", after, want[length-1][0])
		require.OK(t, err)
		is, err := now.Version(ctx, "a", after, want[length-1][0])
		require.OK(t, err)
		if was == nil || !bytes.Equal(was, is) {
			continue
		}
		unchanged++
		got := collectRecords(t, now.ExportAfter(ctx, "a", after))
		if len(got) < length || !reflect.DeepEqual(got[:length], want) {
			t.Fatalf("step %d: the records after %x have changed, but not their version", step, after)
		}
	}
	return unchanged
}
