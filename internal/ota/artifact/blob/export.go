package blob

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"

	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/keyring"
)

const piece = 256 << 10

// Records calls its argument with each piece of each sealed file. The key is
// "NAME SIZE".
type Records = func(add func(key, value []byte) error) error

// Export returns an organisation's files for a backup. The caller must call Hold
// before it reads the records that refer to the files.
func (s *Store) Export(ctx context.Context, org auth.OrgID) Records {
	return func(add func(key, value []byte) error) error {
		names, err := s.list(ctx, org)
		for _, name := range names {
			r, size, err := s.open(ctx, name, 0)
			if err != nil {
				return err
			}
			key, buffer := fmt.Appendf(nil, "%s %d", name, size), make([]byte, piece)
			for left := size; left > 0 && err == nil; left -= piece {
				value := buffer[:min(left, piece)]
				if _, err = io.ReadFull(r, value); err == nil {
					err = add(key, value)
				}
			}
			if err = errors.Join(err, r.Close()); err != nil {
				return err
			}
		}
		return err
	}
}

// Import stores the exported files that are in wanted. It skips a file with missing pieces.
// The caller must Hold the files until something refers to them.
func (s *Store) Import(ctx context.Context, org auth.OrgID, records Records, wanted []Ref) error {
	names := map[string]bool{}
	for _, f := range wanted {
		names[s.name(f)] = true
	}
	var file *importedFile
	defer func() { file.abandon() }()
	return records(func(key, value []byte) error {
		var name string
		var size int64
		if _, err := fmt.Sscan(string(key), &name, &size); err != nil || size < 1 || !objectName.MatchString(name) || path.Dir(name) != string(org) {
			return fmt.Errorf("%.100q is not a file of organisation %s", key, org)
		}
		if !names[name] {
			return nil
		}
		if file == nil || file.name != name {
			file.abandon()
			file = s.beginImport(ctx, name, size)
		}
		_, err := file.pipe.Write(value)
		file.left -= int64(len(value))
		if err == nil && file.left > 0 {
			return nil
		}
		stored := file.end()
		file = nil
		return errors.Join(stored, err)
	})
}

// An importedFile is a file that is being stored piece by piece.
type importedFile struct {
	name string
	left int64
	pipe *io.PipeWriter
	done chan error
}

func (s *Store) beginImport(ctx context.Context, name string, size int64) *importedFile {
	r, w := io.Pipe()
	f := &importedFile{name: name, left: size, pipe: w, done: make(chan error, 1)}
	go func() {
		f.done <- s.put(ctx, name, size, r)
		_ = r.Close()
	}()
	return f
}

// end waits until the file is stored, which fails unless it is whole.
func (f *importedFile) end() error {
	_ = f.pipe.CloseWithError(io.ErrUnexpectedEOF)
	return <-f.done
}

func (f *importedFile) abandon() {
	if f != nil {
		_ = f.end()
	}
}

// Has reports whether a file is there with its full size. It does not read it.
func (s *Store) Has(ctx context.Context, f Ref) (bool, error) {
	stored, size, err := s.open(ctx, s.name(f), 0)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	return size == sealedSize(f.Size), stored.Close()
}

// Intact reads a whole file with its organisation's key, and reports whether it is there
// and has its digest.
func (s *Store) Intact(ctx context.Context, sealer *keyring.Sealer, f Ref) (bool, error) {
	stored, size, err := s.open(ctx, s.name(f), 0)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	defer stored.Close()
	if size != sealedSize(f.Size) {
		return false, nil
	}
	sum := sha256.New()
	_, err = io.Copy(sum, unseal(sealer, f, 0, stored))
	if errors.Is(err, ErrDamaged) {
		return false, nil
	}
	return hex.EncodeToString(sum.Sum(nil)) == f.SHA256, err
}
