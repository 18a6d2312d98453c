package raftlog

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/keepmq/keepmq/internal/base/require"
)

func entry(index uint64, data string) []*pb.Entry {
	return []*pb.Entry{{Index: &index, Data: []byte(data)}}
}

func base(index uint64) Contents { return Contents{Base: &pb.SnapshotMetadata{Index: &index}} }

// sample returns a log whose third record overwrites the second, and where its last record starts.
func sample(t testing.TB) (file []byte, last int) {
	l := New(vfs.Default, filepath.Join(t.TempDir(), "log"))
	require.OK(t, errors.Join(l.Rewrite(base(4)), l.Append(nil, append(entry(5, "old"), entry(6, "old")...)), l.Append(nil, entry(5, "new"))))
	last = int(l.Size())
	require.OK(t, errors.Join(l.Append(nil, entry(6, "last")), l.Close()))
	file, err := os.ReadFile(l.path)
	require.OK(t, err)
	return file[:l.Size()], last
}

func TestDamageAndTornTail(t *testing.T) {
	file, last := sample(t)
	for i := range file {
		bad := bytes.Clone(file)
		bad[i] ^= 4
		c, err := parse(bad)
		if i < last && !errors.Is(err, ErrDamaged) {
			t.Errorf("damage at byte %d went unnoticed", i)
		}
		if i >= last && (err != nil || len(c.Entries) != 1 || string(c.Entries[0].Data) != "new") {
			t.Errorf("torn at byte %d: %v, %v", i, c.Entries, err)
		}
	}
}

// A power cut before any file operation keeps every entry and vote that was confirmed.
func TestPowerCut(t *testing.T) {
	disk, random := vfs.NewCrashableMem(), rand.New(rand.NewPCG(1, 2))
	var confirmed uint64
	l := New(errorfs.Wrap(disk, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if confirmed > 0 {
			c, err := Read(disk.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: 50, RNG: random}), "/log")
			if err != nil || c.Base.GetIndex()+uint64(len(c.Entries)) < confirmed || c.State.GetVote() < confirmed {
				t.Fatalf("entry %d is lost by a cut before %v: %v", confirmed, op, err)
			}
		}
		return nil
	})), "/log")
	require.OK(t, l.Rewrite(base(0)))
	for i := uint64(1); i < 12; i++ {
		c := base(i - 1)
		c.State, c.Entries = &pb.HardState{Vote: &i}, entry(i, string(bytes.Repeat([]byte{'x'}, 9000)))
		require.OK(t, l.Append(c.State, c.Entries))
		confirmed = i
		if i%4 == 0 {
			require.OK(t, l.Rewrite(c))
		}
	}
}

func FuzzParse(f *testing.F) {
	file, _ := sample(f)
	f.Add(file)
	f.Fuzz(func(t *testing.T, b []byte) {
		c, _ := parse(b)
		for i, e := range c.Entries {
			if e.GetIndex() != c.Base.GetIndex()+1+uint64(i) {
				t.Fatal("the entries have a gap")
			}
		}
	})
}
