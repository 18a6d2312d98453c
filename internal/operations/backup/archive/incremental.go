package archive

import (
	"bytes"
	"context"
	"errors"
)

// An Incremental is a stream that can tell which of its records are unchanged, so that a
// Writer need not read them again. Its keys are unique. It gives the same chunks as reading
// all of it would.
type Incremental struct {
	Stream string // its name
	// After returns the records that follow a key, or with nil all.
	After func(key []byte) Records
	// Version returns a value that changes with the records that follow the key after, up to
	// and including through. It returns nil if it cannot tell.
	Version func(after, through []byte) ([]byte, error)
	// Small asks for smaller chunks, because building one requires reading much more data than it holds.
	Small bool
	// Cache is from an earlier backup of the stream, or nil. WritePart replaces it.
	Cache Cache
}

// A Cache describes the chunks of a stream, by the key that precedes each. It does not say
// where they are stored, so it holds for any place and any backup key.
type Cache map[string]cachedChunk

type cachedChunk struct {
	through []byte // its last key
	version []byte
	hash    []byte
	size    int
}

// errCached stops the reading of a stream where a cached chunk begins.
var errCached = errors.New("the next chunk is cached")

// splitIncremental is split for an Incremental. It offers each unchanged chunk to the function reuse, and reads
// the chunk only if reuse declines it.
func (w *Writer) splitIncremental(ctx context.Context, in *Incremental, chunk func(hash []byte) error, reuse func(hash []byte) bool) error {
	next := Cache{}
	var after []byte
	for ctx.Err() == nil {
		if c, ok := in.Cache[string(after)]; ok {
			version, err := in.Version(after, c.through)
			if err != nil {
				return err
			}
			w.Pace()
			if bytes.Equal(version, c.version) && reuse(c.hash) {
				w.index.Bytes += int64(c.size)
				next[string(after)] = c
				after = c.through
				continue
			}
		}
		var err error
		after, err = w.readChunks(ctx, in, after, next, chunk)
		if err == nil {
			in.Cache = next
			return nil
		}
		if !errors.Is(err, errCached) {
			return err
		}
	}
	return ctx.Err()
}

// readChunks splits the records that follow a key, and adds their chunks to next. Where a
// chunk of in.Cache begins, it returns errCached and the last key that it read. A chunk that
// ends only because the stream does is not cached.
func (w *Writer) readChunks(ctx context.Context, in *Incremental, after []byte, next Cache, chunk func(hash []byte) error) ([]byte, error) {
	var ended *cachedChunk // by the current record
	records := func(add func(key, value []byte) error) error {
		return in.After(after)(func(key, value []byte) error {
			ended = nil
			if err := add(key, value); err != nil || ended == nil {
				return err
			}
			through := bytes.Clone(key)
			version, err := in.Version(after, through)
			if err != nil {
				return err
			}
			if len(version) > 0 {
				ended.through, ended.version = through, version
				next[string(after)] = *ended
			}
			after = through
			if _, ok := in.Cache[string(after)]; ok {
				return errCached
			}
			return nil
		})
	}
	least, mean := minChunk, uint32(meanChunk)
	if in.Small {
		least, mean = least/smallChunks, mean/smallChunks
	}
	err := w.splitAt(ctx, records, least, mean, func(hash []byte) error {
		ended = &cachedChunk{hash: hash, size: len(w.plain)}
		return chunk(hash)
	})
	return after, err
}
