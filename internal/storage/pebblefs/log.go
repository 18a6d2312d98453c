package pebblefs

import "github.com/cockroachdb/pebble/v2/vfs"

const (
	smallSync = 2 << 10 // bytes
	// Writing zeros pays off after smallSyncs small syncs. Each larger sync reduces that count.
	smallSyncs      = 64
	largeSyncWeight = 4
	zerosAhead      = 64 << 10
)

var zeros [zerosAhead]byte

// A newLog is a write-ahead log in a new file. A sync that makes a file longer also writes its metadata, which is at least
// one more block. So while syncs are small, the file is filled with zeros ahead of its records, and they overwrite those.
// Pebble reads zeros as the end of a log, as it does the old records in a file that it reuses.
type newLog struct {
	vfs.File
	written, synced, filled int64 // offsets
	small                   int   // see smallSyncs
}

func (f *newLog) Write(p []byte) (int, error) {
	n, err := f.File.Write(p)
	f.written += int64(n)
	return n, err
}

func (f *newLog) Sync() error {
	f.fill()
	return f.File.Sync()
}

func (f *newLog) SyncData() error {
	f.fill()
	return f.File.SyncData()
}

// fill writes zeros ahead, if the next sync would otherwise make the file longer.
func (f *newLog) fill() {
	if f.written-f.synced <= smallSync {
		f.small = min(f.small+1, smallSyncs)
	} else {
		f.small = max(f.small-largeSyncWeight, 0)
	}
	f.synced = f.written
	if f.small < smallSyncs || f.filled >= f.written+smallSync {
		return
	}
	// A full disk only loses the saving, and a broken one fails the sync.
	n, _ := f.File.WriteAt(zeros[:], f.written)
	f.filled = f.written + int64(n)
}
