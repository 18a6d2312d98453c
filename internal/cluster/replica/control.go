package replica

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"

	"github.com/keepmq/keepmq/internal/cluster/group"
	"github.com/keepmq/keepmq/internal/storage/store"
	"github.com/keepmq/keepmq/internal/storage/store/sqlite"
)

// The names in the folder of a Control.
const (
	DatabaseFile  = "keepmq.db"
	HistoryFolder = "history"
	FilesFolder   = "artifacts"
	rosterFile    = "roster.json"
)

// The first byte of a change says which part it is for. The values are stored.
const (
	partDatabase = 'd'
	partHistory  = 'h'
	partFiles    = 'f'
	partRoster   = 'r'
)

// A Roster is the list of nodes. It is stored outside the group, because a node needs
// it to reach the group.
type Roster interface {
	// Adopt durably replaces the list, unless it already has a newer one.
	Adopt(encoded []byte) error
	Encoded() []byte
}

// Control is the state of the control group: the database, the files of artifacts, and the history
// of a cluster that has no groups for it yet.
type Control struct {
	database *sqlite.DB    // stays empty with PostgreSQL
	applied  atomic.Uint64 // see DatabaseApplied
	history  *KV
	files    *files
	roster   Roster
}

// OpenControl opens or creates the state in dir. failed is as for OpenKV.
func OpenControl(dir string, history *pebble.Options, roster Roster, copier Copier, log *slog.Logger, failed func(error)) (*Control, error) {
	copied, err := os.ReadFile(filepath.Join(dir, rosterFile))
	if err == nil {
		err = roster.Adopt(copied)
	}
	if unlessMissing(err) != nil {
		return nil, err
	}
	c := &Control{roster: roster}
	if c.files, err = openFiles(filepath.Join(dir, FilesFolder), copier); err != nil {
		return nil, err
	}
	if c.database, err = sqlite.OpenReplica(context.Background(), filepath.Join(dir, DatabaseFile)); err != nil {
		return nil, err
	}
	applied, err := c.database.Applied(context.Background())
	if err != nil {
		return nil, errors.Join(err, c.database.Close())
	}
	c.applied.Store(applied)
	if c.history, err = OpenKV(filepath.Join(dir, HistoryFolder), history, log, failed); err != nil {
		return nil, errors.Join(err, c.database.Close())
	}
	return c, nil
}

// Apply implements group.Machine.
func (c *Control) Apply(index uint64, change []byte) error {
	switch change[0] {
	case partDatabase:
		return c.replay(index, change[1:])
	case partHistory:
		return c.history.Apply(index, change[1:])
	case partFiles:
		return c.files.apply(index, change[1:])
	case partRoster:
		return c.roster.Adopt(change[1:])
	}
	return fmt.Errorf("unknown kind of change %q; upgrade this node", change[0])
}

func (c *Control) replay(index uint64, change []byte) error {
	err := c.database.Replay(index, change)
	if errors.Is(err, sqlite.ErrDiffers) {
		return fmt.Errorf("%w (%w)", err, group.ErrDiffers)
	}
	if err != nil {
		return err
	}
	c.applied.Store(max(index, c.applied.Load())) // a restart repeats earlier changes
	return nil
}

// Database returns the database for reading. On a follower it may be behind, and have the schema of another release.
func (c *Control) Database() store.Viewer { return c.database }

// DatabaseApplied returns the index of the latest change that readers of Database see. It is 0 with PostgreSQL.
func (c *Control) DatabaseApplied() uint64 { return c.applied.Load() }

// Sync implements group.Machine. The other parts sync every change.
func (c *Control) Sync() error { return c.history.Sync() }

// Checkpoint implements group.Machine.
func (c *Control) Checkpoint(dir string) error {
	if err := os.Mkdir(dir, 0o700); err != nil {
		return err
	}
	if err := c.database.CopyTo(filepath.Join(dir, DatabaseFile)); err != nil {
		return err
	}
	if err := c.history.Checkpoint(filepath.Join(dir, HistoryFolder)); err != nil {
		return err
	}
	if err := c.files.checkpoint(filepath.Join(dir, FilesFolder)); err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(dir, rosterFile), c.roster.Encoded(), 0o600)
}

// Close implements group.Machine.
func (c *Control) Close() error { return errors.Join(c.database.Close(), c.history.Close()) }

// A ControlWriter is the leader's access to a Control.
type ControlWriter struct {
	state  *Control
	leader *group.Leader
}

// WriteControl returns the writer of a group whose machine is a Control.
func WriteControl(l *group.Leader) ControlWriter { return ControlWriter{l.Machine.(*Control), l} }

// Database brings the schema up to date on all nodes, and returns the database.
func (w ControlWriter) Database(ctx context.Context) (store.DB, error) {
	return w.state.database.Lead(ctx, func(change []byte, commit func(uint64) error) error {
		apply := func(index uint64) error {
			if err := commit(index); err != nil {
				return err
			}
			w.state.applied.Store(index)
			return nil
		}
		return w.leader.Propose(apply, []byte{partDatabase}, change)
	})
}

// DatabaseApplied is Control.DatabaseApplied. It includes every update that has returned.
func (w ControlWriter) DatabaseApplied() uint64 { return w.state.DatabaseApplied() }

// History returns the store of readings.
func (w ControlWriter) History() KVWriter {
	return KVWriter{w.state.history, w.leader, []byte{partHistory}}
}

// Files removes the uploads that an earlier leader left unfinished, and returns the files.
func (w ControlWriter) Files() (FileWriter, error) {
	f := FileWriter{w.state.files.dir, w.state.files.copier, w.leader}
	return f, f.Remove(unfinished)
}

// SetRoster replaces the list of nodes.
func (w ControlWriter) SetRoster(encoded []byte) error {
	return w.leader.Propose(nil, []byte{partRoster}, encoded)
}
