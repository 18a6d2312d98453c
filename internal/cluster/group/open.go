package group

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/keepmq/keepmq/internal/base/durable"
	"github.com/keepmq/keepmq/internal/cluster/raftlog"
)

const logFile = "log"

func stateDir(dir string, generation uint64) string {
	return filepath.Join(dir, fmt.Sprint("state-", generation))
}

// Create creates an empty replica in dir, which a leader of that term or a later one will fill.
func Create(dir string, term uint64) error {
	return writeLog(dir, raftlog.Contents{Base: point{conf: &pb.ConfState{}}.metadata(), State: &pb.HardState{Term: &term}})
}

// Found creates a replica of a new group in dir. fill puts the initial state, which must
// be the same for all voters, into the folder that it is given.
func Found(dir string, voters []uint64, fill func(dir string) error) error {
	if err := os.MkdirAll(stateDir(dir, 1), 0o700); err != nil {
		return err
	}
	if err := fill(stateDir(dir, 1)); err != nil {
		return err
	}
	// The log starts after index 1, so every new member needs a snapshot.
	base := point{1, 1, &pb.ConfState{Voters: voters}}.metadata()
	return writeLog(dir, raftlog.Contents{Base: base, Generation: 1, State: &pb.HardState{Term: base.Term, Commit: base.Index}})
}

// Recover makes node the only member of the stopped groups in dirs. Changes that had not
// reached this node are lost. After it has checked that all groups are usable, and before it
// changes any, it calls isolate, which must cut the node off from the former members.
func Recover(dirs []string, node uint64, isolate func() error) error {
	all := make([]raftlog.Contents, len(dirs))
	for i, dir := range dirs {
		c, err := raftlog.Read(vfs.Default, filepath.Join(dir, logFile))
		if err != nil {
			return err
		}
		if c.Generation == 0 {
			return fmt.Errorf("%s: this node never received the group's data; recover from another node", dir)
		}
		c.Base.ConfState = &pb.ConfState{Voters: []uint64{node}}
		for _, e := range c.Entries {
			if e.GetType() != pb.EntryNormal {
				e.Type, e.Data = nil, nil
			}
		}
		// A state from a snapshot can be ahead of the log, and would skip new changes. Empty entries close the gap.
		reach := snapshotReach(stateDir(dir, c.Generation))
		for index := c.Base.GetIndex() + uint64(len(c.Entries)) + 1; index <= reach; index++ {
			c.Entries = append(c.Entries, &pb.Entry{Index: new(index), Term: new(c.State.GetTerm())})
		}
		all[i] = c
	}
	if err := isolate(); err != nil {
		return err
	}
	for i, dir := range dirs {
		if err := writeLog(dir, all[i]); err != nil {
			return err
		}
	}
	return nil
}

func writeLog(dir string, c raftlog.Contents) error {
	if err := os.MkdirAll(stateDir(dir, c.Generation), 0o700); err != nil {
		return err
	}
	l := raftlog.New(vfs.Default, filepath.Join(dir, logFile))
	return errors.Join(syncTree(dir), l.Rewrite(c), l.Close())
}

// Open opens a replica that Create or Found made.
func Open(cfg Config) (_ *Group, err error) {
	path := filepath.Join(cfg.Dir, logFile)
	g := &Group{cfg: cfg, began: time.Now(), compacted: time.Now(), calls: make(chan func(), 1024), wake: make(chan struct{}, 1),
		memory: raft.NewMemoryStorage(), log: raftlog.New(vfs.Default, path), endChecksum: func() {}}
	if g.stored, err = raftlog.Read(vfs.Default, path); err != nil {
		return nil, err
	}
	base, state := g.stored.Base, stateDir(cfg.Dir, g.stored.Generation)
	if err := keepOnly(cfg.Dir, state); err != nil {
		return nil, err
	}
	if base.GetIndex() > 0 {
		err = g.memory.ApplySnapshot(&pb.Snapshot{Metadata: base})
	}
	if err = errors.Join(err, g.memory.SetHardState(g.stored.State), g.memory.Append(g.stored.Entries)); err != nil {
		return nil, err
	}
	g.timeline = newTimelineBuilder(base, g.stored.Timeline)
	uncommitted := func(e *pb.Entry) bool { return e.GetIndex() > g.stored.State.GetCommit() }
	g.extendTimeline(slices.DeleteFunc(slices.Clone(g.stored.Entries), uncommitted))
	g.stored.Entries, g.conf, g.applied = nil, base.GetConfState(), pointOf(base)
	g.confirmed.Store(int64(-time.Hour))
	g.raft, err = raft.NewRawNode(&raft.Config{ID: cfg.Node, Storage: storage{g.memory, g}, Applied: base.GetIndex(),
		ElectionTick: electionTicks, HeartbeatTick: electionTicks - 1, MaxSizePerMsg: 1 << 20, MaxInflightMsgs: 256, MaxInflightBytes: 8 << 20,
		CheckQuorum: true, PreVote: true, DisableProposalForwarding: true, StepDownOnRemoval: true,
		Logger: &raft.DefaultLogger{Logger: log.New(io.Discard, "", 0)}})
	if err != nil {
		return nil, err
	}
	if g.machine, err = cfg.Open(state); err != nil {
		return nil, err
	}
	g.life, g.stop = context.WithCancelCause(context.Background())
	g.view, g.endView = context.WithCancel(g.life)
	return g, nil
}

// keepOnly removes the folders that interrupted snapshots left beside state.
func keepOnly(dir, state string) error {
	if _, err := os.Stat(state); err != nil {
		return err
	}
	names, err := os.ReadDir(dir)
	for _, e := range names {
		if path := filepath.Join(dir, e.Name()); e.IsDir() && path != state {
			err = errors.Join(err, os.RemoveAll(path))
		}
	}
	return err
}

// syncTree makes dir and everything in it durable.
func syncTree(dir string) error {
	return errors.Join(durable.Sync(filepath.Dir(dir)), filepath.WalkDir(dir, func(path string, _ fs.DirEntry, err error) error {
		return errors.Join(err, durable.Sync(path))
	}))
}

// Size returns the bytes in the replica's files, without the links of a snapshot that is being sent.
func (g *Group) Size() (bytes int64) {
	_ = filepath.WalkDir(g.cfg.Dir, func(_ string, d fs.DirEntry, err error) error {
		if err != nil {
			return nil //nolint:nilerr // files come and go
		}
		if d.IsDir() && strings.HasPrefix(d.Name(), outgoingPrefix) {
			return fs.SkipDir
		}
		if info, err := d.Info(); err == nil && !d.IsDir() {
			bytes += info.Size()
		}
		return nil
	})
	return bytes
}
