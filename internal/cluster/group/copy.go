package group

import (
	"errors"
	"fmt"
	"io"
	"path/filepath"

	"github.com/cockroachdb/pebble/v2/vfs"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/keepmq/keepmq/internal/cluster/raftlog"
)

// Checkpoint copies the state into the new folder dir, while the replica runs.
func (g *Group) Checkpoint(dir string) error {
	g.inUse.RLock()
	defer g.inUse.RUnlock()
	if g.life.Err() != nil {
		return errors.New("the replica has stopped")
	}
	return g.machine.Checkpoint(dir)
}

// WriteCheckpoint writes a checkpoint to w, for ReadCheckpoint on another node.
func (g *Group) WriteCheckpoint(w io.Writer) error { return g.pack(w) }

// ReadCheckpoint stores what WriteCheckpoint wrote in the new folder dir.
func ReadCheckpoint(dir string, r io.Reader) error { return unpack(dir, r) }

// A Stopped is the folder of a replica that does not run.
type Stopped struct {
	State   string // the folder of its Machine, which may lack changes until Replay
	entries []*pb.Entry
}

// ReadStopped reads the log in dir, and changes nothing.
func ReadStopped(dir string) (Stopped, error) {
	c, err := raftlog.Read(vfs.Default, filepath.Join(dir, logFile))
	if err != nil {
		return Stopped{}, err
	}
	if c.Generation == 0 {
		return Stopped{}, errors.New("this node never received the group's data")
	}
	return Stopped{State: stateDir(dir, c.Generation), entries: c.Entries}, nil
}

// Replay passes every change in the log to apply. That includes those which the replica did not
// know to be committed, since they may have been acknowledged.
func (s Stopped) Replay(apply func(index uint64, change []byte) error) error {
	for _, e := range s.entries {
		if e.GetType() != pb.EntryNormal || len(e.Data) <= idSize {
			continue
		}
		if err := apply(e.GetIndex(), e.Data[idSize:]); err != nil {
			return fmt.Errorf("replay entry %d: %w", e.GetIndex(), err)
		}
	}
	return nil
}
