package blob

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path"

	"github.com/keepmq/keepmq/internal/auth"
)

const piece = 256 << 10

// Records calls its argument with each piece of each sealed file. The key is
// "NAME SIZE".
type Records = func(add func(key, value []byte) error) error

// Export returns an organisation's files for a backup. The caller must Hold them
// from before it reads what refers to them.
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

// Import adds exported files. The caller must Hold them until something refers to them.
func (s *Store) Import(ctx context.Context, org auth.OrgID, records Records) error {
	var (
		w    *io.PipeWriter // to the file that is being stored
		left int64
		done = make(chan error, 1)
	)
	finish := func() error {
		_ = w.CloseWithError(io.ErrUnexpectedEOF)
		w = nil
		return <-done
	}
	err := records(func(key, value []byte) error {
		if w == nil {
			var name string
			if _, err := fmt.Sscan(string(key), &name, &left); err != nil || left < 1 || !objectName.MatchString(name) || path.Dir(name) != string(org) {
				return fmt.Errorf("%.100q is not a file of organisation %s", key, org)
			}
			var r *io.PipeReader
			r, w = io.Pipe()
			go func(size int64) {
				done <- s.put(ctx, name, size, r)
				_ = r.Close()
			}(left)
		}
		_, err := w.Write(value)
		if left -= int64(len(value)); err != nil || left <= 0 {
			return errors.Join(finish(), err)
		}
		return nil
	})
	if w != nil {
		err = errors.Join(err, finish())
	}
	return err
}
