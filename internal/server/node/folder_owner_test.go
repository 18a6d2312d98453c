package node

import (
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/keepmq/keepmq/internal/base/system"
)

// A command that root has run must not keep the service from starting (sysown/proxysql#4893).
func TestRootLeavesTheFolderToItsOwner(t *testing.T) {
	t.Parallel()
	if os.Geteuid() != 0 {
		t.Skip("needs root")
	}
	const service = 65534
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	ownerOf := func(path string) int {
		info, err := os.Stat(path)
		check(err)
		uid, _, err := system.Owner(info)
		check(err)
		return uid
	}
	home, outside := t.TempDir(), t.TempDir()
	check(os.Chown(home, service, service))
	data := filepath.Join(home, "data")
	for _, store := range []string{"in a new folder", "in the service's folder"} {
		f, err := openFolder(data)
		check(err)
		check(os.Mkdir(f.join(store), 0o700))
		check(os.WriteFile(f.join(store+"/table"), nil, 0o600))
		check(os.Symlink(outside, f.join(store+"/link")))
		check(f.close())
		check(filepath.WalkDir(data, func(path string, entry fs.DirEntry, err error) error {
			if err == nil && entry.Name() != "link" && ownerOf(path) != service {
				t.Errorf("%s belongs to root", path)
			}
			return err
		}))
	}
	if ownerOf(outside) != 0 {
		t.Error("a link has given away a folder of root's")
	}

	check(os.Chown(data, 0, 0))
	if foreignOwner(data) != nil {
		t.Error("a data folder of root's would go to the owner of the folder above")
	}
}
