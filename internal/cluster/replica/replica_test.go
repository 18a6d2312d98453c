package replica

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"github.com/cockroachdb/pebble/v2"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/cluster/rpc"
	"github.com/keepmq/keepmq/internal/storage/store/sqlite"
)

type testRoster struct{ text []byte }

func (r *testRoster) Adopt(b []byte) error { r.text = b; return nil }
func (r *testRoster) Encoded() []byte      { return r.text }

// A noCopier is the Copier of a node that is alone.
type noCopier Stage

func (noCopier) Enabled() bool                          { return true }
func (c noCopier) Stage() Stage                         { return Stage(c) }
func (noCopier) Distribute(context.Context, File) error { return nil }
func (noCopier) Fetch(uint64, File) (uint64, error)     { return 0, nil }

func encodeFile(t testing.TB, c fileChange) []byte {
	b, err := rpc.Marshal(c)
	require.OK(t, err)
	return append([]byte{partFiles}, b...)
}

// A checkpoint from any point, even inside an upload, ends up right when the whole log is replayed on it.
func TestCheckpointAndReplay(t *testing.T) {
	var add pebble.Batch
	require.OK(t, add.Merge([]byte("k"), []byte("x"), nil)) // appends, so a repeat would show
	reading := append([]byte{partHistory}, add.Repr()...)
	changes := [][]byte{
		reading,
		encodeFile(t, fileChange{Name: "incoming/a", Size: 4, Data: []byte("fi")}),
		encodeFile(t, fileChange{Name: "incoming/a", Size: 4, Offset: 2, Data: []byte("le")}),
		encodeFile(t, fileChange{Name: "incoming/a", To: "org/a"}),
		encodeFile(t, fileChange{Name: "incoming"}),
		reading,
	}
	open := func(dir string) *Control {
		c, err := OpenControl(dir, &pebble.Options{}, &testRoster{}, nil, slog.New(slog.DiscardHandler), func(err error) { t.Error(err) })
		require.OK(t, err)
		t.Cleanup(func() { require.OK(t, c.Close()) })
		return c
	}
	leader := open(t.TempDir())
	require.OK(t, leader.roster.Adopt([]byte("nodes")))
	for at, change := range changes {
		dir := filepath.Join(t.TempDir(), "copy")
		require.OK(t, errors.Join(leader.Apply(uint64(at+1), change), leader.Checkpoint(dir)))
		c := open(dir)
		for i, change := range changes {
			require.OK(t, c.Apply(uint64(i+1), change))
		}
		file, _ := os.ReadFile(filepath.Join(dir, FilesFolder, "org/a"))
		value, closer, err := c.history.db.Get([]byte("k"))
		require.OK(t, err)
		if got := string(bytes.Join([][]byte{file, value, c.roster.Encoded()}, []byte(" "))); got != "file xx nodes" {
			t.Errorf("copied after %d changes: %q", at+1, got)
		}
		closer.Close()
		_, err = sqlite.Verify(filepath.Join(dir, DatabaseFile)) // as the next start does
		require.OK(t, err)
	}
}

func FuzzFileChange(f *testing.F) {
	for _, name := range []string{"a", "../outside"} {
		f.Add(encodeFile(f, fileChange{Name: name, Size: 1, Data: []byte{1}})[1:])
	}
	f.Fuzz(func(t *testing.T, change []byte) {
		dir := t.TempDir()
		files, err := openFiles(filepath.Join(dir, "files"), noCopier(filepath.Join(dir, "files.staged")))
		require.OK(t, err)
		_ = files.apply(1, change)
		if all, _ := filepath.Glob(dir + "/[^f]*"); all != nil {
			t.Errorf("wrote outside the folder: %v", all)
		}
	})
}
