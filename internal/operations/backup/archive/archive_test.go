package archive

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/operations/backup/place"
)

func newArchive(t *testing.T) Archive {
	p, err := place.Open(t.Context(), place.Access{Address: t.TempDir()})
	require.OK(t, err)
	t.Cleanup(func() { _ = p.Close() })
	return Archive{Place: p}
}

func verify(t *testing.T, a Archive, expected []time.Time) error {
	t.Helper()
	v, err := a.Verify(t.Context(), expected, true)
	require.OK(t, err)
	return v.Err()
}

func TestPrune(t *testing.T) {
	a, ctx, shared := newArchive(t), t.Context(), strings.Repeat("f", 32)
	for _, name := range []string{"data/abc123/" + shared, "data/abc123/photo.jpg", "keys/abc123/k"} {
		require.OK(t, a.putJSON(ctx, name, partKey{}))
	}
	for i := range 2 * 70 {
		at, own := time.Date(2026, 1, 1, 12*i, 0, 0, 0, time.UTC), fmt.Sprintf("%032x", i)
		require.OK(t, a.putJSON(ctx, "data/abc123/"+own, i))
		require.OK(t, a.putJSON(ctx, indexName(at), Index{Parts: map[string]Part{"abc123": {Key: "k", Chunks: []string{shared, own}}}}))
		_, err := a.Prune(ctx, Retention{Days: 3, Weeks: 3, Months: 2}, at, nil)
		require.OK(t, err)
	}
	times, err := a.Times(ctx)
	require.OK(t, err)
	var got []string
	for _, at := range times {
		got = append(got, at.Format("01-02T15"))
	}
	if want := strings.Fields("02-28T12 03-01T12 03-08T12 03-09T12 03-10T00 03-10T12 03-11T00 03-11T12"); !slices.Equal(got, want) {
		t.Errorf("kept %v, want %v", got, want)
	}
	require.OK(t, verify(t, a, times))
	if left, _ := a.List(ctx, "data/abc123"); len(left) != len(times)+2 {
		t.Errorf("left %v", left)
	}
	require.OK(t, a.Delete(ctx, indexName(times[0])))
	if verify(t, a, times) == nil {
		t.Error("a missing backup went unnoticed")
	}
}

func TestNewerFormat(t *testing.T) {
	a := newArchive(t)
	require.OK(t, a.putJSON(t.Context(), indexName(time.Now()), Index{Version: version + 1}))
	if _, err := a.At(t.Context(), time.Time{}); err == nil || !strings.Contains(err.Error(), "newer KeepMQ") {
		t.Error(err)
	}
	if _, err := a.Prune(t.Context(), Retention{}, time.Now(), nil); err == nil {
		t.Error("pruned beside a backup that it cannot read")
	}
}

func FuzzRecords(f *testing.F) {
	f.Add([]byte("key"), appendRecord(nil, []byte("a"), nil))
	f.Fuzz(func(t *testing.T, key, value []byte) {
		_ = readRecords(bytes.NewReader(value), func(_, _ []byte) error { return nil })
		whole := appendRecord(nil, key, value)
		var again []byte
		add := func(k, v []byte) error { again = appendRecord(again, k, v); return nil }
		require.OK(t, readRecords(bytes.NewReader(whole), add))
		if !bytes.Equal(again, whole) || readRecords(bytes.NewReader(whole[:len(whole)-1]), add) == nil {
			t.Error("a record changed, or half of one was accepted")
		}
	})
}
