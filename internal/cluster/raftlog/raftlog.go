// Package raftlog stores the Raft log of one group in one file.
//
// The file is a series of records, each written and synced as a whole. The first
// holds the base: the point up to which the group's state is durable without the
// log. Rewrite replaces the file to move the base forward.
//
//	record: length 4 | checksum of the body 4 | checksum of those two 4 | body
package raftlog

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/cockroachdb/pebble/v2/vfs"
	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/keepmq/keepmq/internal/storage/corruption"
)

const (
	header = 12
	// ahead is how many zeros follow a small record that grows the file. Overwriting
	// them changes no file metadata, which makes the next syncs much cheaper.
	ahead = 256 << 10
)

// ErrDamaged says that a record is unreadable although it was once synced.
var ErrDamaged = errors.New("the replication log is damaged")

// Contents is everything in a log.
type Contents struct {
	Base       *pb.SnapshotMetadata
	Generation uint64 // names the folder with the group's state
	Timeline   []byte // what the group remembers of the entries up to Base
	State      *pb.HardState
	Entries    []*pb.Entry // those after Base
}

// A Log is an open log file. It is not safe for concurrent use.
type Log struct {
	fs        vfs.FS
	path      string
	file      vfs.File
	size, end int64 // of the records, and of the zeros after them
	buffer    []byte
}

// Read returns the contents of the log at path, without a record that a crash cut short.
func Read(fs vfs.FS, path string) (Contents, error) {
	f, err := fs.Open(path)
	if err != nil {
		return Contents{}, err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return Contents{}, err
	}
	b := make([]byte, info.Size())
	if _, err := f.ReadAt(b, 0); err != nil {
		return Contents{}, err
	}
	return parse(b)
}

func parse(b []byte) (c Contents, err error) {
	for body := record(b); body != nil; body = record(b) {
		b = b[header+len(body):]
		var m pb.Message
		if err := proto.Unmarshal(body, &m); err != nil {
			return c, fmt.Errorf("%w: %w", ErrDamaged, err)
		}
		if c.Base == nil {
			c.Base, c.Generation = m.GetSnapshot().GetMetadata(), m.GetIndex()
			c.Timeline = m.GetSnapshot().GetData()
		}
		c.State = &pb.HardState{Term: m.Term, Vote: m.Vote, Commit: m.Commit}
		for _, e := range m.Entries {
			at := e.GetIndex() - c.Base.GetIndex() - 1
			if at > uint64(len(c.Entries)) {
				return c, ErrDamaged
			}
			c.Entries = append(c.Entries[:at], e) // a new leader may overwrite the tail
		}
	}
	// A crash can only tear the last record. None starts in the zeros at the end of the file.
	for i := range bytes.TrimRight(b, "\x00") {
		if record(b[i:]) != nil {
			return c, ErrDamaged
		}
	}
	if c.Base == nil {
		return c, ErrDamaged
	}
	return c, nil
}

// record returns the body of the record at the start of b, or nil.
func record(b []byte) []byte {
	be := binary.BigEndian
	if len(b) < header {
		return nil
	}
	n := int64(be.Uint32(b))
	if n == 0 || n > int64(len(b)-header) || be.Uint32(b[8:]) != corruption.Checksum(b[:8]) {
		return nil
	}
	if body := b[header : header+n]; be.Uint32(b[4:]) == corruption.Checksum(body) {
		return body
	}
	return nil
}

// New returns the log at path. Call Rewrite before the first Append.
func New(fs vfs.FS, path string) *Log { return &Log{fs: fs, path: path} }

// Rewrite atomically replaces the log with c.
func (l *Log) Rewrite(c Contents) (err error) {
	_ = l.Close()
	next := l.path + ".new"
	if err := l.fs.Remove(next); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	if l.file, err = l.fs.OpenReadWrite(next, vfs.WriteCategoryUnspecified); err != nil {
		return err
	}
	l.size, l.end = 0, 0
	base := &pb.Snapshot{Metadata: c.Base, Data: c.Timeline}
	if err := l.write(c.State, &pb.Message{Snapshot: base, Index: &c.Generation, Entries: c.Entries}); err != nil {
		return err
	}
	dir, err := l.fs.OpenDir(filepath.Dir(l.path))
	if err != nil {
		return err
	}
	err = l.fs.Rename(next, l.path)
	if err == nil {
		err = dir.Sync()
	}
	closeErr := dir.Close()
	if err != nil {
		return err
	}
	return closeErr
}

// Append durably adds entries and the current state. After an error from Append or
// Rewrite, only a successful Rewrite makes the log usable again.
func (l *Log) Append(state *pb.HardState, entries []*pb.Entry) error {
	return l.write(state, &pb.Message{Entries: entries})
}

func (l *Log) write(state *pb.HardState, m *pb.Message) error {
	m.Term, m.Vote, m.Commit = new(state.GetTerm()), new(state.GetVote()), new(state.GetCommit())
	b, err := proto.MarshalOptions{}.MarshalAppend(append(l.buffer[:0], make([]byte, header)...), m)
	if err != nil {
		return err
	}
	binary.BigEndian.PutUint32(b, uint32(len(b)-header))
	binary.BigEndian.PutUint32(b[4:], corruption.Checksum(b[header:]))
	binary.BigEndian.PutUint32(b[8:], corruption.Checksum(b[:8]))
	at := l.size
	if l.size += int64(len(b)); l.size > l.end && len(b) < ahead/8 {
		b, l.end = append(b, make([]byte, ahead)...), l.size+ahead
	}
	if cap(b) <= 4*ahead {
		l.buffer = b
	}
	if _, err := l.file.WriteAt(b, at); err != nil {
		return err
	}
	return l.file.SyncData()
}

// Size returns the number of bytes in the log.
func (l *Log) Size() int64 { return l.size }

// Close closes the file.
func (l *Log) Close() (err error) {
	if l.file != nil {
		err, l.file = l.file.Close(), nil
	}
	return err
}
