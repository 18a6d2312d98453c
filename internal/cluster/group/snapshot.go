package group

import (
	"archive/tar"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/keepmq/keepmq/internal/base/durable"
	"github.com/keepmq/keepmq/internal/base/sleep"
)

const (
	// reachFile is the last file of every snapshot. It holds an upper bound on the index
	// of the copied state, because the state keeps changing while it is copied.
	reachFile      = "reach"
	outgoingPrefix = "outgoing-"
)

// storage offers Raft the applied state as its snapshot.
type storage struct {
	*raft.MemoryStorage
	g *Group
}

func (s storage) Snapshot() (*pb.Snapshot, error) {
	at := s.g.lastApplied()
	// A new member discards a snapshot from before the change that has added it.
	if at.index < s.g.stored.Base.GetIndex() || !proto.Equal(at.conf, s.g.conf) {
		return nil, raft.ErrSnapshotTemporarilyUnavailable
	}
	return &pb.Snapshot{Metadata: at.metadata(), Data: s.g.timeline.encodeUpTo(at.index)}, nil
}

func (g *Group) sendSnapshot(m *pb.Message) {
	_, view := g.Status()
	status := raft.SnapshotFinish
	if err := g.cfg.SendSnapshot(view, m, g.pack); err != nil {
		g.cfg.Log.Warn("cannot copy the group's state to a node; retrying", "node", m.GetTo(), "err", err)
		status = raft.SnapshotFailure
		sleep.For(view, election)
	}
	g.call(view, func() { g.raft.ReportSnapshot(m.GetTo(), status) })
}

// pack writes a checkpoint of the state as a tar archive.
func (g *Group) pack(w io.Writer) error {
	tmp, err := os.MkdirTemp(g.cfg.Dir, outgoingPrefix)
	if err != nil {
		return err
	}
	defer os.RemoveAll(tmp)
	dir := filepath.Join(tmp, "state")
	if err := g.Checkpoint(dir); err != nil {
		return err
	}
	last, _ := g.memory.LastIndex()
	archive, reach := tar.NewWriter(w), strconv.FormatUint(last, 10)
	if err := archive.AddFS(os.DirFS(dir)); err != nil {
		return err
	}
	if err := archive.WriteHeader(&tar.Header{Name: reachFile, Size: int64(len(reach))}); err != nil {
		return err
	}
	_, err = io.WriteString(archive, reach)
	return err
}

func snapshotReach(dir string) uint64 {
	text, _ := os.ReadFile(filepath.Join(dir, reachFile)) // the founder's state has none
	index, _ := strconv.ParseUint(string(text), 10, 64)
	return index
}

func (g *Group) incoming() string { return filepath.Join(g.cfg.Dir, "incoming") }

// ReceiveSnapshot stores the leader's copy of the state, and switches to it if Raft agrees.
func (g *Group) ReceiveSnapshot(m *pb.Message, r io.Reader) error {
	if !g.receiving.TryLock() {
		return errors.New("another copy is being received")
	}
	defer g.receiving.Unlock()
	if err := unpack(g.incoming(), r); err != nil {
		g.report("cannot receive the group's state", err)
		return errors.Join(err, os.RemoveAll(g.incoming()))
	}
	done := make(chan error, 1)
	g.call(g.life, func() {
		err := g.raft.Step(m)
		g.drain()
		done <- err
	})
	select {
	case err := <-done:
		return errors.Join(err, os.RemoveAll(g.incoming()))
	case <-g.life.Done():
		return g.life.Err()
	}
}

func unpack(dir string, r io.Reader) error {
	for archive := tar.NewReader(r); ; {
		h, err := archive.Next()
		if err != nil {
			return fmt.Errorf("the copy is incomplete: %w", err)
		}
		switch path := filepath.Join(dir, h.Name); {
		case !filepath.IsLocal(h.Name):
			err = fmt.Errorf("the copy has a file outside its folder: %q", h.Name)
		case h.Typeflag == tar.TypeDir:
			err = os.MkdirAll(path, 0o700)
		default:
			err = os.MkdirAll(dir, 0o700)
			if err == nil {
				err = receiveFile(path, archive, h.Size)
			}
		}
		if err != nil {
			return err
		}
		if h.Name == reachFile {
			return syncTree(dir)
		}
	}
}

func receiveFile(path string, r io.Reader, size int64) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	err = durable.CopyN(f, r, size)
	return errors.Join(err, f.Close())
}
