package dbrepair

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

type quiet struct{ *testing.T }

func (quiet) Infof(string, ...any) {}

// openSmall opens a store that rotates, recycles and compacts its files all the time.
func openSmall(t *testing.T, fs vfs.FS) (*pebble.DB, *Witness) {
	w := NewWitness(fs, "db", func(key []byte) []byte { return key[:1] })
	o := &pebble.Options{FS: w, FormatMajorVersion: pebble.FormatWALSyncChunks, MemTableSize: 128 << 10, MaxManifestFileSize: 500, Logger: quiet{t}}
	o.ApplyCompressionSettings(func() pebble.DBCompressionSettings { return pebble.DBCompressionNone })
	db, err := pebble.Open("db", o)
	must(t, err)
	return db, w
}

// No power cut and no kill looks like damage, wherever it hits a busy store.
func TestCrashIsNoDamage(t *testing.T) {
	r, fs := rand.New(rand.NewPCG(1, 1)), vfs.NewCrashableMem()
	for range 12 {
		db, w := openSmall(t, fs)
		var crashed *vfs.MemFS
		for i := range 60 {
			b := db.NewBatch()
			key := fmt.Append(nil, r.IntN(50))
			must(t, b.Set(key, bytes.Repeat([]byte{1}, r.IntN(100<<r.IntN(11))), nil))
			if r.IntN(20) == 0 {
				must(t, b.DeleteRange(key, append(key, '9'), nil))
			}
			must(t, w.Commit(db, b, &pebble.WriteOptions{Sync: i == 0 || r.IntN(2) == 0}))
			if i%4 != 3 {
				continue
			}
			crashed = fs.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: 50 * r.IntN(3), RNG: r})
			p, err := Inspect(crashed, "db")
			must(t, err)
			if len(p.Findings) > 0 {
				t.Fatalf("%+v", p.Findings)
			}
		}
		must(t, errors.Join(db.Close(), w.Close()))
		fs = crashed
	}
}

// While it starts, Pebble may begin a compaction's table before it creates the new log.
func TestCrashWhileStarting(t *testing.T) {
	fs := vfs.NewMem()
	db, w := openSmall(t, fs)
	b := db.NewBatch()
	must(t, errors.Join(b.Set([]byte("k"), nil, nil), w.Commit(db, b, pebble.Sync), db.Close(), w.Close()))
	db, w = openSmall(t, fs)
	must(t, errors.Join(db.Close(), w.Close()))
	log := w.mark.logs[0].number
	must(t, errors.Join(fs.Rename("db/"+logName(log), "db/"+logName(log+2)), w.folder.replace(tableName(log+1), []byte("half"))))
	if p, err := Inspect(fs, "db"); err != nil || len(p.Findings) > 0 {
		t.Fatal(err, p)
	}
	// The same files mean a shortened manifest if that log had data.
	mark := evidence{logs: []syncedLog{{number: log, size: 100}}}
	must(t, w.folder.replace(markFile, mark.append(nil)))
	if _, err := Inspect(fs, "db"); !errors.Is(err, ErrUnrepairable) {
		t.Fatal(err)
	}
}

// Pebble may split a table into slices that share its file.
func TestSlicedTable(t *testing.T) {
	fs := vfs.NewMem()
	db, w := openSmall(t, fs)
	b := db.NewBatch()
	for i := range 100 {
		must(t, b.Set(fmt.Appendf(nil, "%02d", i), bytes.Repeat([]byte{1}, 400), nil))
	}
	must(t, errors.Join(w.Commit(db, b, pebble.Sync), db.Flush(), db.Excise(t.Context(), pebble.KeyRange{Start: []byte("10"), End: []byte("20")}), db.Close(), w.Close()))
	p, err := Inspect(fs, "db")
	must(t, err)
	for _, name := range p.names {
		if _, ok := numberOf(name, ".sst"); ok {
			file, err := p.read(name)
			must(t, err)
			clear(file[len(file)/2:][:10])
			must(t, p.replace(name, file))
		}
	}
	p, err = Inspect(fs, "db")
	must(t, err)
	must(t, p.Repair("aside"))
	db, _ = openSmall(t, fs)
	defer db.Close()
	must(t, db.Compact(t.Context(), []byte("0"), []byte("a"), false))
	lost := p.Findings[0].Keys[0]
	for i := range 100 {
		key := fmt.Appendf(nil, "%02d", i)
		_, closer, err := db.Get(key)
		if gone := i/10 == 1 || bytes.Compare(lost.First, key) < 0 && bytes.Compare(key, lost.Last) < 0; gone != (err != nil) {
			t.Errorf("key %s: %v; lost %q", key, err, lost)
		}
		if err == nil {
			must(t, closer.Close())
		}
	}
}
