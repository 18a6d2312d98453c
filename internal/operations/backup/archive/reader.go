package archive

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"iter"
	"path"
	"slices"
	"syscall"
	"time"

	"filippo.io/age"
	"github.com/klauspost/compress/s2"
)

// ErrDeleted says that the organisation of a part was deleted.
var ErrDeleted = errors.New("the organisation was deleted, and cannot be restored")

var errNoBackup = errors.New("there is no complete backup in this place; check the address, and that the disk is mounted")

// A Backup is one backup that is being read.
type Backup struct {
	Index
	archive Archive
}

// InFuture reports whether a wrong clock, then or now, puts a backup after now.
func InFuture(backup, now time.Time) bool { return backup.Sub(now) > time.Hour }

// Find returns the time of the last backup taken at or before t. With zero it returns the
// latest that is not dated in the future, unless all are.
func (a Archive) Find(ctx context.Context, t time.Time) (time.Time, error) {
	all, err := a.Times(ctx)
	if err != nil {
		return time.Time{}, err
	}
	if len(all) == 0 {
		return time.Time{}, errNoBackup
	}
	for _, taken := range slices.Backward(all) {
		if t.IsZero() && !InFuture(taken, time.Now()) || !taken.After(t) {
			return taken, nil
		}
	}
	if t.IsZero() { // this machine's clock is behind
		return all[len(all)-1], nil
	}
	return time.Time{}, fmt.Errorf("there is no backup that old; the oldest is of %s", all[0].Format(TimeFormat))
}

// At returns the backup that Find chooses.
func (a Archive) At(ctx context.Context, t time.Time) (Backup, error) {
	taken, err := a.Find(ctx, t)
	if err != nil {
		return Backup{}, err
	}
	x, err := a.Index(ctx, taken)
	return Backup{x, a}, err
}

// Others returns the other backups whose index can be read, the nearest in time first.
func (b Backup) Others(ctx context.Context) iter.Seq2[Backup, error] {
	return func(yield func(Backup, error) bool) {
		a := Archive{Place: b.archive.Place} // their damage is not this backup's
		times, err := a.Times(ctx)
		if err != nil {
			yield(Backup{}, err)
			return
		}
		slices.SortFunc(times, func(x, y time.Time) int { return cmp.Compare(x.Sub(b.Time).Abs(), y.Sub(b.Time).Abs()) })
		for _, t := range times {
			if t.Equal(b.Time) {
				continue
			}
			x, err := a.Index(ctx, t)
			if !IsLost(err) && !yield(Backup{x, a}, err) {
				return
			}
		}
	}
}

// Later returns the backups after b, the newest first, each with the error of reading its index. It skips those that a
// wrong clock has dated in the future.
func (b Backup) Later(ctx context.Context, now time.Time) iter.Seq2[Backup, error] {
	return func(yield func(Backup, error) bool) {
		a := Archive{Place: b.archive.Place} // their damage is not this backup's
		times, err := a.Times(ctx)
		if err != nil {
			yield(Backup{}, err)
			return
		}
		for _, t := range slices.Backward(times) {
			if !t.After(b.Time) || InFuture(t, now) {
				continue
			}
			x, err := a.Index(ctx, t)
			if !yield(Backup{x, a}, err) {
				return
			}
		}
	}
}

// Unlock returns the private key of a part, given the operator's.
func (b Backup) Unlock(ctx context.Context, part string, operator []age.Identity) (*age.X25519Identity, error) {
	k, err := b.archive.key(ctx, part, b.Parts[part].Key)
	if err != nil {
		return nil, err
	}
	text, err := decrypt(k.Private, operator...)
	if err != nil {
		return nil, errors.New("this key does not open the backup; give the file that keepmq backup key wrote before it was made")
	}
	return age.ParseX25519Identity(string(text))
}

func (a Archive) key(ctx context.Context, part, name string) (k partKey, err error) {
	if name == "" {
		return k, fmt.Errorf("the backup has no part %q", part)
	}
	keyErr := a.getEither(ctx, path.Join("keys", part, name), &k)
	if part == Installation {
		return k, keyErr
	}
	// A final mark decides even if the key is there: Object Lock may keep it, or Shred was interrupted.
	// Shred writes the mark first, so it is read last.
	mark, err := a.Get(ctx, path.Join("deleted", part))
	switch {
	case err == nil && string(mark) != finalMark && !errors.Is(keyErr, errMissing):
		return k, keyErr
	case err == nil:
		a.Faults.remove(path.Join("keys", part, name))
		return partKey{}, ErrDeleted
	case errors.Is(err, fs.ErrNotExist), errors.Is(err, syscall.EIO): // one bad sector must not cost every organisation
		return k, keyErr
	}
	return partKey{}, fmt.Errorf("check whether organisation %s was deleted: %w", part, err)
}

// A Reader reads one part.
type Reader struct {
	Manifest
	archive Archive
	key     age.Identity
}

// Open opens a part with its own key.
func (b Backup) Open(part string, key age.Identity) (*Reader, error) {
	r := &Reader{archive: b.archive, key: key}
	text, err := decrypt(b.Parts[part].Manifest, key)
	if err != nil || json.Unmarshal(text, &r.Manifest) != nil || r.Part != part || !r.Time.Equal(b.Time) {
		return nil, fmt.Errorf("the description of %s %w, or belongs to another backup", part, ErrDamaged)
	}
	return r, nil
}

// Stream returns the records of a stream. It fails at a chunk that is lost.
func (r *Reader) Stream(ctx context.Context, name string) Records { return r.Salvage(ctx, name, nil) }

// Salvage is like Stream, but if gap is not nil, it calls gap for each lost chunk and continues. It fetches the
// next chunk while the current one is in use.
func (r *Reader) Salvage(ctx context.Context, name string, gap func()) Records {
	type fetched struct {
		plain *bytes.Buffer
		err   error
	}
	return func(add func(key, value []byte) error) (err error) {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		ready := make(chan fetched, 1)
		go func() {
			defer close(ready)
			for _, c := range r.Streams[name] {
				plain, err := r.chunk(ctx, c)
				ready <- fetched{plain, err}
				if err != nil && (gap == nil || !IsLost(err) || ctx.Err() != nil) {
					return
				}
			}
		}()
		for f := range ready {
			switch {
			case err != nil: // wait for the fetcher
			case f.err == nil:
				err = readRecords(f.plain, add)
			case gap != nil && IsLost(f.err):
				gap()
			default:
				err = f.err
			}
			if err != nil {
				cancel()
			}
		}
		if err != nil {
			return err
		}
		return ctx.Err()
	}
}

func (r *Reader) chunk(ctx context.Context, c Chunk) (plain *bytes.Buffer, err error) {
	err = r.archive.either(path.Join("data", r.Part, c.Name), func(name string) (err error) {
		plain, err = r.open(ctx, name, c)
		return err
	})
	return plain, err
}

// open reads one copy of a chunk.
func (r *Reader) open(ctx context.Context, name string, c Chunk) (*bytes.Buffer, error) {
	sealed, err := r.archive.get(ctx, name)
	if err != nil {
		return nil, err
	}
	plain := bytes.NewBuffer(make([]byte, 0, len(sealed)+slice))
	packed, err := age.Decrypt(bytes.NewReader(sealed), r.key)
	if err == nil {
		_, err = plain.ReadFrom(s2.NewReader(packed, s2.ReaderMaxBlockSize(slice)))
	}
	if hash := sha256.Sum256(plain.Bytes()); err != nil || !bytes.Equal(hash[:], c.Hash) {
		return nil, fmt.Errorf("%s %w", name, ErrDamaged)
	}
	return plain, nil
}
