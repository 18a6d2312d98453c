package backup

import (
	"context"
	"os"
	"path/filepath"

	machine "github.com/keepmq/keepmq/internal/base/system"
	"github.com/keepmq/keepmq/internal/operations/backup/place"
	"github.com/keepmq/keepmq/internal/storage/ballast"
)

// smallObject is the size below which an object is written regardless of the free space. Deleting from backups needs such small objects.
const smallObject = 16 << 10

// onDataDisk reports whether a place is a folder on the disk of the data folder.
func (s *Service) onDataDisk(address string) bool {
	if !filepath.IsAbs(address) {
		return false
	}
	folder, err := os.Stat(address)
	if err != nil {
		return false
	}
	data, err := os.Stat(s.Dir)
	return err == nil && machine.SameDisk(folder, data)
}

// A dataDiskPlace is a place on the disk of the data folder. It leaves the room that messages need.
type dataDiskPlace struct {
	place.Place
	dir string
}

// Put implements place.Place.
func (p dataDiskPlace) Put(ctx context.Context, name string, data []byte) error {
	free, err := machine.FreeBytes(p.dir)
	if err == nil && len(data) >= smallObject { // not every file system can tell
		if err := ballast.CheckRoom(int64(free), int64(len(data)), "this backup"); err != nil {
			return err
		}
	}
	return p.Place.Put(ctx, name, data)
}
