package node

import (
	"context"
	"io/fs"
	"os"
	"path/filepath"
	"sync"

	"github.com/keepmq/keepmq/internal/base/background"
	"github.com/keepmq/keepmq/internal/base/system"
)

// An administrator needs sudo to reach the data folder of the service. Files that a command writes there then belong to root, and
// the service could not open them. So root gives its files to the folder's owner, both while it serves and when it closes the folder.

// An owner is the user and the group of a file.
type owner struct{ uid, gid int }

// foreignOwner returns the owner of a data folder if this process runs as root and another user owns the folder. Otherwise it returns nil.
// A folder without data, such as a new /var/lib/keepmq/data, counts as belonging to the owner of its parent.
func foreignOwner(path string) *owner {
	if os.Geteuid() != 0 {
		return nil
	}
	candidates := []string{path}
	if (&folder{path: path}).lacks("format") {
		candidates = append(candidates, filepath.Dir(path))
	}
	for _, dir := range candidates {
		info, err := os.Stat(dir)
		if err != nil {
			return nil
		}
		if uid, gid, err := system.Owner(info); err == nil && uid != 0 {
			return &owner{uid, gid}
		}
	}
	return nil
}

// restoreOwner gives all of root's files in the folder to the folder's owner. It follows no link out of the folder.
// It ignores errors: a file may be gone by then, and root may lack the right in a container, where no other user runs.
func (f *folder) restoreOwner() {
	if f.owner == nil {
		return
	}
	root, err := os.OpenRoot(f.path)
	if err != nil {
		return
	}
	defer root.Close()
	_ = fs.WalkDir(root.FS(), ".", func(name string, _ fs.DirEntry, _ error) error {
		if name == "lost+found" {
			return fs.SkipDir
		}
		if belongsToRoot(root, name) {
			_ = root.Lchown(name, f.owner.uid, f.owner.gid)
		}
		return nil
	})
}

// belongsToRoot reports whether root owns a file. It is false for a symbolic link, whose owner does not matter.
func belongsToRoot(root *os.Root, name string) bool {
	info, err := root.Lstat(name)
	if err != nil || info.Mode()&fs.ModeSymlink != 0 {
		return false
	}
	uid, _, err := system.Owner(info)
	return err == nil && uid == 0
}

// keepOwner calls restoreOwner now, from time to time, and in stop. So even a kill leaves little that belongs to root.
func (f *folder) keepOwner(ctx context.Context) (stop func()) {
	if f.owner == nil {
		return func() {}
	}
	f.restoreOwner()
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	var keeping sync.WaitGroup
	keeping.Go(func() { background.Every(ctx, tendEvery, f.restoreOwner) })
	return func() {
		cancel()
		keeping.Wait()
		f.restoreOwner()
	}
}
