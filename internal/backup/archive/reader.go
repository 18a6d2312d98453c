package archive

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"time"

	"filippo.io/age"
	"github.com/klauspost/compress/s2"
)

// ErrDeleted says that a part's keys were deleted together with its organisation.
var ErrDeleted = errors.New("the organisation was deleted, and its data in the backups is unreadable")

var errNoBackup = errors.New("there is no complete backup in this place; check the address, and that the disk is mounted")

// A Backup is one backup that is being read.
type Backup struct {
	Index
	archive Archive
}

// At returns the last backup taken at or before t, or with zero the latest.
func (a Archive) At(ctx context.Context, t time.Time) (Backup, error) {
	all, err := a.Times(ctx)
	if err != nil {
		return Backup{}, err
	}
	if len(all) == 0 {
		return Backup{}, errNoBackup
	}
	for i := len(all) - 1; i >= 0; i-- {
		if t.IsZero() || !all[i].After(t) {
			x, err := a.Index(ctx, all[i])
			return Backup{x, a}, err
		}
	}
	return Backup{}, fmt.Errorf("there is no backup that old; the oldest is of %s", all[0].Format(time.RFC3339))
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
	if err = a.getJSON(ctx, path.Join("keys", part, name), &k); errors.Is(err, fs.ErrNotExist) {
		if _, absent := a.Get(ctx, path.Join("deleted", part)); absent == nil {
			err = ErrDeleted
		}
	}
	return k, err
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

// Stream returns the records of a stream. The next chunk is fetched while one is in use.
func (r *Reader) Stream(ctx context.Context, name string) Records {
	return func(add func(key, value []byte) error) (err error) {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		var failure error
		ready := make(chan *bytes.Buffer, 1)
		go func() {
			defer close(ready)
			for _, c := range r.Streams[name] {
				var plain *bytes.Buffer
				if plain, failure = r.chunk(ctx, c); failure != nil {
					return
				}
				ready <- plain
			}
		}()
		for plain := range ready {
			if err == nil {
				err = readRecords(plain, add)
			}
			if err != nil {
				cancel()
			}
		}
		if err != nil {
			return err
		}
		return failure
	}
}

func (r *Reader) chunk(ctx context.Context, c Chunk) (*bytes.Buffer, error) {
	name := path.Join("data", r.Part, c.Name)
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
