package node

import (
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/base/system"
)

// A command that root has run must not keep the service from starting (sysown/proxysql#4893).
func TestRootLeavesTheFolderToItsOwner(t *testing.T) {
	t.Parallel()
	if os.Geteuid() != 0 {
		t.Skip("needs root")
	}
	const service = 65534
	ownerOf := func(path string) int {
		info, err := os.Stat(path)
		require.OK(t, err)
		uid, _, err := system.Owner(info)
		require.OK(t, err)
		return uid
	}
	home, outside := t.TempDir(), t.TempDir()
	require.OK(t, os.Chown(home, service, service))
	data := filepath.Join(home, "data")
	for _, store := range []string{"in a new folder", "in the service's folder"} {
		f, err := openFolder(data)
		require.OK(t, err)
		require.OK(t, os.Mkdir(f.join(store), 0o700))
		require.OK(t, os.WriteFile(f.join(store+"/table"), nil, 0o600))
		require.OK(t, os.Symlink(outside, f.join(store+"/link")))
		require.OK(t, f.close())
		require.OK(t, filepath.WalkDir(data, func(path string, entry fs.DirEntry, err error) error {
			if err == nil && entry.Name() != "link" && ownerOf(path) != service {
				t.Errorf("%s belongs to root", path)
			}
			return err
		}))
	}
	if ownerOf(outside) != 0 {
		t.Error("a link has given away a folder of root's")
	}

	require.OK(t, os.Chown(data, 0, 0))
	if foreignOwner(data) != nil {
		t.Error("a data folder of root's would go to the owner of the folder above")
	}
}
