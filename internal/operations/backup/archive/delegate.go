package archive

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"

	"filippo.io/age"

	"github.com/keepmq/keepmq/internal/operations/backup/place"
)

// An Encrypter is a place in another process that runs PutChunk there.
type Encrypter interface {
	PutChunk(ctx context.Context, name string, plain []byte, recipient string) (written int64, err error)
}

// PutChunk compresses a chunk, encrypts it to a part's public key, and stores it.
func PutChunk(ctx context.Context, p place.Place, name string, plain []byte, recipient string) (written int64, err error) {
	to, err := ParseRecipient(recipient)
	if err != nil {
		return 0, err
	}
	w := Writer{Archive: Archive{Place: p}, Pace: func() {}, plain: plain}
	err = w.putChunk(ctx, name, to)
	return w.Written, errors.Join(err, w.uploads.wait())
}

// store stores the current chunk of a stream. It uses an Encrypter if the stream may be shown to one.
func (w *Writer) store(ctx context.Context, stream, name string, to age.Recipient) error {
	e, ok := w.Place.(Encrypter)
	if !ok || !slices.Contains(w.Delegated, stream) {
		return w.putChunk(ctx, name, to)
	}
	if err := w.uploads.wait(); err != nil {
		return err
	}
	n, err := e.PutChunk(ctx, name, w.plain, fmt.Sprint(to))
	w.Written += n
	return err
}

// Digests returns the digests of the parts written so far. An Encrypter knows their public
// keys and could replace them, so the digests belong in a part whose key it never gets.
func (w *Writer) Digests() map[string]string {
	all := map[string]string{}
	for name, p := range w.index.Parts {
		all[name] = p.Digest()
	}
	return all
}

// Digest identifies the part's manifest, and through that its content.
func (p Part) Digest() string { return fmt.Sprintf("%x", sha256.Sum256(p.Manifest)) }
