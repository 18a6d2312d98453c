package tsdb

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/storage/ballast"
)

// A tightFS says that it has some free bytes.
type tightFS struct {
	vfs.FS
	free *uint64
}

func (fs tightFS) GetDiskUsage(string) (vfs.DiskUsage, error) {
	return vfs.DiskUsage{AvailBytes: *fs.free}, nil
}

func tableBytes(s *Store) int64 { return s.db.Metrics().Total().TablesSize }

func TestShorterRetentionFreesSpaceOnAFullDisk(t *testing.T) {
	free := uint64(1 << 40)
	s := open(t, tightFS{vfs.NewMem(), &free})
	random := rand.New(rand.NewPCG(1, 1))
	const days, perDay = 70, 1000
	for d := range int64(days) {
		var readings []Reading
		for i := range int64(perDay) {
			readings = append(readings, Reading{Time: someDay + d*day + i*minute, Value: random.Float64()})
		}
		add(t, s, readings...)
	}
	require.OK(t, s.Flush(t.Context(), "a"))
	require.OK(t, s.db.Flush())
	add(t, s, Reading{Time: someDay + days*day, Value: 1}) // the journal cannot be flushed any more
	before := tableBytes(s)

	free = leastFree / 2
	require.OK(t, s.Expire(t.Context(), "a", Retention{Raw: 7, Minutes: 7, Hours: 7, Days: 7}, time.UnixMilli(someDay+days*day)))
	s.users.Wait() // for the reclaimer
	if after := tableBytes(s); after > before/4 {
		t.Errorf("the tables had %d bytes, and have %d", before, after)
	}
	if kept := len(read(t, s, "a", 0)); kept != 7*perDay+1 {
		t.Errorf("%d readings are left", kept)
	}
}

func TestImportsLeaveRoomForMessages(t *testing.T) {
	free := uint64(ballast.KeepFree - 1)
	s := open(t, tightFS{vfs.NewMem(), &free})
	s.options.KeepRoom = true
	readings := []Reading{{Name: celsius, Time: someDay, Value: 1}}
	if _, err := s.Append(t.Context(), "a", readings, nil); errs.CodeOf(err) != errs.Unavailable {
		t.Errorf("an import: %v", err)
	}
	_, err := s.Append(t.Context(), "a", readings, &Position{Offset: 1}) // it was acknowledged to its device
	require.OK(t, err)
}
