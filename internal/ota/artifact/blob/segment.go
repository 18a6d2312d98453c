package blob

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"sync/atomic"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/storage/keyring"
)

// segment is the size of the plaintext of every segment but the last.
const segment = 32 << 10

func sealedSize(size int64) int64 { return size + (size+segment-1)/segment*keyring.Overhead }

// binding is the additional data of the segment at offset. The 1 is the format.
func (f Ref) binding(offset int64) []byte {
	return fmt.Appendf(nil, "artifact 1 %s %d %d", f.SHA256, f.Size, offset)
}

// segments reads a file that next produces one segment at a time.
type segments struct {
	offset, size int64
	next         func(offset, n int64) ([]byte, error)
	rest         []byte
	failed       atomic.Pointer[error] // an HTTP transport may still read after its request has failed
}

func (s *segments) failure() error {
	if err := s.failed.Load(); err != nil {
		return *err
	}
	return nil
}

func (s *segments) fill() error {
	if err := s.failure(); err != nil {
		return err
	}
	n := min(segment, s.size-s.offset)
	if n == 0 {
		return io.EOF
	}
	b, err := s.next(s.offset, n)
	if err != nil {
		s.failed.Store(new(err))
		return err
	}
	s.rest, s.offset = b, s.offset+n
	return nil
}

func (s *segments) Read(p []byte) (int, error) {
	if len(s.rest) == 0 {
		if err := s.fill(); err != nil {
			return 0, err
		}
	}
	n := copy(p, s.rest)
	s.rest = s.rest[n:]
	return n, nil
}

// seal withholds the last segment unless the digest is right, so that no backend
// can complete a wrong file.
func seal(sealer *keyring.Sealer, f Ref, r io.Reader) *segments {
	sum, plain, sealed := sha256.New(), make([]byte, segment), make([]byte, 0, sealedSize(segment))
	return &segments{size: f.Size, next: func(offset, n int64) ([]byte, error) {
		if got, err := io.ReadFull(r, plain[:n]); err != nil {
			if errs.Message(err) != "" {
				return nil, err
			}
			return nil, errs.E(errs.Invalid, "the upload ended after %d of %d bytes; nothing was stored, push it again", offset+int64(got), f.Size)
		}
		sum.Write(plain[:n])
		if offset+n == f.Size && hex.EncodeToString(sum.Sum(nil)) != f.SHA256 {
			return nil, errs.E(errs.Invalid, "the upload has the SHA-256 %x, not %s; nothing was stored, and the file may have changed while it was sent; push it again", sum.Sum(nil), f.SHA256)
		}
		return sealer.Seal(sealed, plain[:n], f.binding(offset)), nil
	}}
}

func unseal(sealer *keyring.Sealer, f Ref, start int64, r io.Reader) *segments {
	plain, sealed := make([]byte, 0, segment), make([]byte, sealedSize(segment))
	return &segments{offset: start, size: f.Size, next: func(offset, n int64) ([]byte, error) {
		in := sealed[:sealedSize(n)]
		if _, err := io.ReadFull(r, in); errors.Is(err, io.EOF) {
			return nil, io.ErrUnexpectedEOF
		} else if err != nil {
			return nil, err // the size was right, so this is an outage and not damage
		}
		out, err := sealer.Open(plain, in, f.binding(offset))
		if err != nil {
			return nil, ErrDamaged
		}
		return out, nil
	}}
}
