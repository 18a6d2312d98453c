package node

import (
	"context"
	"crypto/rand"
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/server/config"
)

// The stores of messages and readings may be on disks of their own, which can come back from a snapshot or be mixed up. So a single
// server gives them and its data folder a new mark when it starts and when it stops. The stores get it first, so their
// marks are never behind the folder's, also after a crash. A store without a mark is new, or from an earlier release, and is not judged.

const markFile = "starts"

// A folderMark names a data folder, and counts its marks.
type folderMark struct {
	series string
	count  uint64
}

// text is the stored form. Its checksum keeps a damaged mark from stopping a start.
func (m folderMark) text() string {
	line := fmt.Sprintf("%s %d", m.series, m.count)
	return fmt.Sprintf("%s %08x\n", line, crc32.ChecksumIEEE([]byte(line)))
}

func (f *folder) readMark(dir string) (m folderMark, found bool) {
	text, err := os.ReadFile(f.join(filepath.Join(dir, markFile)))
	if err == nil {
		_, err = fmt.Sscan(string(text), &m.series, &m.count)
	}
	return m, err == nil && m.text() == string(text)
}

// refuseOtherStores refuses a store that is missing, empty, older than the folder, or that of another folder.
// peers are the roles in other processes, which have their stores with them.
func (f *folder) refuseOtherStores(peers map[string]config.Peer) error {
	own, found := f.readMark(".")
	if !found {
		return nil
	}
	for _, x := range storeFolders {
		if _, elsewhere := peers[x.role]; elsewhere || !f.lacks(peerFilePrefix+x.role) {
			continue
		}
		if f.isEmpty(x.dir) {
			return errs.E(errs.Conflict, "data folder %s: %s is missing or empty. Nothing was changed. Mount its disk, put it back, or restore a backup. "+
				"To go on without %s, delete the file %s", f.path, x.dir, x.contents, f.join(markFile))
		}
		m, marked := f.readMark(x.dir)
		if marked && (m.series != own.series || m.count < own.count) {
			return errs.E(errs.Conflict, "data folder %s: %s is an older copy, or belongs to another installation. Nothing was changed. "+
				"Mount or put back the right one, or restore a backup. To go on without what it lacks, delete the file %s in it", f.path, x.dir, markFile)
		}
	}
	return nil
}

// renewMarks gives the stores and then the folder their next mark.
func (f *folder) renewMarks() error {
	m, found := f.readMark(".")
	if !found {
		m = folderMark{series: rand.Text()}
	}
	m.count++
	text := []byte(m.text())
	for _, x := range storeFolders {
		if err := (&folder{path: f.join(x.dir)}).write(markFile, text, 0o600); err != nil {
			return err
		}
	}
	return f.write(markFile, text, 0o600)
}

// markStores renews the marks now, and when the server stops. Without that they still agree, so a full disk stops nothing.
func (s *single) markStores(context.Context) error {
	renew := func() error {
		if err := s.folder.renewMarks(); err != nil {
			s.log.Warn("cannot mark the stores of messages and readings", "err", err)
		}
		return nil
	}
	s.onClose(renew)
	return renew()
}
