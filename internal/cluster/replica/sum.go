package replica

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"hash"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/cockroachdb/pebble/v2"

	"github.com/keepmq/keepmq/internal/cluster/group"
)

// Nodes of different releases compare these checksums during an upgrade, so their encoding must not change.

// Sum implements group.Machine.
func (k *KV) Sum(ctx context.Context, index uint64, pinned func()) ([]byte, error) {
	if k.applied > index {
		return nil, group.ErrAhead
	}
	snapshot := k.db.NewSnapshot()
	defer snapshot.Close()
	pinned()
	h := sha256.New()
	err := hashKeys(ctx, h, snapshot)
	return h.Sum(nil), err
}

// Sum implements group.Machine. It leaves out the roster, which nodes also pass to each other outside the log.
func (c *Control) Sum(ctx context.Context, index uint64, pinned func()) ([]byte, error) {
	if c.history.applied > index || max(c.files.applied, c.files.incompleteUntil) > index {
		return nil, group.ErrAhead
	}
	snapshot := c.history.db.NewSnapshot()
	defer snapshot.Close()
	links := filepath.Join(filepath.Dir(c.files.dir), "outgoing-sum") // with this name, they do not count in group.Group.Size
	if err := os.RemoveAll(links); err != nil {                       // left by a crash
		return nil, err
	}
	defer os.RemoveAll(links)
	if err := LinkTree(c.files.dir, links); err != nil {
		return nil, err
	}
	h := sha256.New()
	err := c.database.HashRows(ctx, h, func(applied uint64) error {
		if applied > index {
			return group.ErrAhead
		}
		pinned()
		return nil
	})
	if err != nil {
		return nil, err
	}
	if err := hashKeys(ctx, h, snapshot); err != nil {
		return nil, err
	}
	err = hashFiles(ctx, h, links)
	return h.Sum(nil), err
}

func hashKeys(ctx context.Context, h hash.Hash, snapshot *pebble.Snapshot) error {
	it, err := snapshot.NewIter(nil)
	if err != nil {
		return err
	}
	var head []byte
	for it.First(); it.Valid() && ctx.Err() == nil; it.Next() {
		value, err := it.ValueAndErr()
		if err != nil {
			return errors.Join(err, it.Close())
		}
		head = binary.AppendUvarint(head[:0], uint64(len(it.Key())))
		head = binary.AppendUvarint(head, uint64(len(value)))
		head = append(head, it.Key()...)
		h.Write(head)
		h.Write(value)
	}
	return errors.Join(it.Close(), ctx.Err())
}

func hashFiles(ctx context.Context, h hash.Hash, dir string) error {
	return fs.WalkDir(os.DirFS(dir), ".", func(name string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case name == unfinished:
			return fs.SkipDir
		case d.IsDir():
			return nil
		}
		digest, err := digestOf(filepath.Join(dir, name))
		if err != nil {
			return err
		}
		h.Write(fmt.Appendf(nil, "%q %x", name, digest))
		return ctx.Err()
	})
}

func digestOf(path string) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	h := sha256.New()
	_, err = io.Copy(h, f)
	return h.Sum(nil), err
}
