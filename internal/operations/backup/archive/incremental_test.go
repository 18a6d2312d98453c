package archive

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"path"
	"reflect"
	"testing"
	"time"

	"filippo.io/age"

	"github.com/keepmq/keepmq/internal/base/require"
)

// A numbered stream has a record for each of its revisions, and counts those that are read.
type numbered struct {
	revisions []byte
	failAt    int // the record at which reading fails; 0: none
	read      int
}

func (n *numbered) after(key []byte) Records {
	return func(add func(key, value []byte) error) error {
		first := 0
		if key != nil {
			first = int(key[0]) + 1
		}
		for i := first; i < len(n.revisions); i++ {
			if i > 0 && i == n.failAt {
				return errors.New("interrupted")
			}
			n.read++
			seed := sha256.Sum256(binary.AppendUvarint([]byte{n.revisions[i]}, uint64(i)))
			if err := add([]byte{byte(i)}, bytes.Repeat(seed[:], 4<<10)); err != nil {
				return err
			}
		}
		return nil
	}
}

func (n *numbered) version(after, through []byte) ([]byte, error) {
	if after == nil {
		return nil, nil
	}
	return bytes.Clone(n.revisions[after[0]+1 : through[0]+1]), nil
}

func TestIncrementalStream(t *testing.T) {
	const records = 120
	f, ctx := newFixture(t), t.Context()
	source := &numbered{revisions: make([]byte, records)}
	in := &Incremental{Stream: "incremental", After: source.after, Version: source.version}
	writer := func(at time.Time) *Writer {
		return &Writer{Archive: f.Archive, Ring: purposeRing{}, Recipient: f.operator.Recipient().String(), Time: at, Pace: func() {},
			Copied: []string{in.Stream}}
	}
	var chunks []Chunk
	middle := func() string { return path.Join("data", someOrg, chunks[len(chunks)/2].Name) }
	for i, c := range []struct {
		name     string
		change   func()
		readsAll bool
	}{
		{"the first backup", func() {}, true},
		{"no change", func() {}, false},
		{"a record of the same size", func() { source.revisions[60]++ }, false},
		{"more records", func() { source.revisions = append(source.revisions, 0, 0) }, false},
		{"a lost chunk", func() { delete(f.files, middle()) }, false},
		{"a lost copy", func() { delete(f.files, copyOf(middle())) }, false},
		{"a damaged chunk", func() { f.files[middle()], f.files[middle()+damagedSuffix] = nil, nil }, false},
		{"an interrupted backup", func() {
			source.revisions[30]++
			source.failAt = len(source.revisions) - 1
			if writer(day(1)).WritePart(ctx, someOrg, nil, nil, in) == nil {
				t.Fatal("the backup was not interrupted")
			}
			source.failAt = 0
		}, false},
		{"a new backup key", func() { f.operator, _ = age.GenerateX25519Identity() }, true},
	} {
		c.change()
		source.read = 0
		at := day(20 - i) // the clock goes back
		w := writer(at)
		require.OK(t, w.WritePart(ctx, someOrg, nil, nil, in))
		_, err := w.Commit(ctx)
		require.OK(t, err)
		if c.readsAll && source.read != len(source.revisions) || !c.readsAll && source.read > records/2 {
			t.Errorf("%s: %d records were read", c.name, source.read)
		}
		require.OK(t, f.read(at))
		r, err := f.open(at)
		require.OK(t, err)
		chunks = r.Streams[in.Stream]
		var got, want [][]byte
		for _, chunk := range chunks {
			got = append(got, chunk.Hash)
			if object := path.Join("data", someOrg, chunk.Name); f.files[object] == nil || f.files[copyOf(object)] == nil {
				t.Errorf("%s: a chunk or its copy is missing", c.name)
			}
		}
		require.OK(t, writer(at).split(ctx, source.after(nil), func(hash []byte) error {
			want = append(want, hash)
			return nil
		}))
		if !reflect.DeepEqual(got, want) {
			t.Errorf("%s: the chunks differ from those of reading everything", c.name)
		}
	}
}

// A purposeRing opens only what was sealed for the same purpose, as it must for a new backup key to take effect.
type purposeRing struct{ clearRing }

func (purposeRing) Seal(purpose string, plain []byte) ([]byte, error) {
	return append([]byte(purpose), plain...), nil
}

func (purposeRing) Open(purpose string, sealed []byte) ([]byte, error) {
	plain, ok := bytes.CutPrefix(sealed, []byte(purpose))
	if !ok {
		return nil, errors.New("it was sealed for another purpose")
	}
	return plain, nil
}
