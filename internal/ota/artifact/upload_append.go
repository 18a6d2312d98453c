package artifact

import (
	"bytes"
	"context"
	"errors"
	"io"
	"io/fs"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/ota/artifact/blob"
	"github.com/keepmq/keepmq/internal/storage/store"
)

const (
	minPart  = 32 << 10        // keeps an upload from becoming millions of files
	partTime = 5 * time.Second // on a slow link, a part ends after this time
)

// A Chunk is the next bytes of an upload.
type Chunk struct {
	Upload         string // its ID
	Offset, Length int64
	Content        io.Reader
}

// Append adds a chunk to an upload, and returns the new offset. What arrived before a
// failure is kept. The last byte publishes the version, and ends the upload.
//
// A request holds no lock while it reads. So a request whose connection died unnoticed does
// not block the next one: it fails when it finds that the offset has moved.
func (s *Service) Append(ctx context.Context, a iam.Actor, org auth.OrgID, c Chunk) (int64, error) {
	u, err := s.Upload(ctx, a, org, c.Upload)
	if err != nil {
		return 0, err
	}
	if err := u.accepts(c); err != nil {
		return 0, err
	}
	release, err := s.uploadSlot(ctx, org)
	if err != nil {
		return 0, err
	}
	defer release()
	if c.Length == u.Size && !u.repeated && s.Blobs.Room(2*u.Size) != nil {
		// The disk can hold the file, but not its parts as well.
		_, err := s.put(ctx, a, u.in(org), c.Content)
		return u.Size, err
	}
	// What has arrived is stored even if the client has left, and a file is finished even
	// if that takes longer than the client waits.
	ctx = context.WithoutCancel(ctx)
	buffer := make([]byte, min(c.Length, blob.MaxPart))
	for end := c.Offset + c.Length; u.Offset < end; {
		part, cut := receivePart(c.Content, buffer, end-u.Offset)
		if u.Offset+int64(len(part)) == u.Size {
			return u.Size, s.publish(ctx, a, u, part)
		}
		if code := errs.CodeOf(cut); code != errs.Internal && code != errs.Unavailable {
			return 0, cut // the caller lost access
		}
		if cut == nil || len(part) >= minPart {
			if err := s.addPart(ctx, u, part); err != nil {
				return 0, err
			}
			u.Offset += int64(len(part))
		}
		if cut != nil {
			return 0, errs.E(errs.Unavailable, "the upload broke off; continue it at byte %d of %d", u.Offset, u.Size)
		}
	}
	return u.Offset, nil
}

func (u Upload) accepts(c Chunk) error {
	switch left := u.Size - u.Offset; {
	case c.Offset != u.Offset:
		return errs.E(errs.Conflict, "the upload continues at byte %d, not at %d", u.Offset, c.Offset)
	case c.Length < min(minPart, left) || c.Length > left:
		return errs.E(errs.Invalid, "the request must have a Content-Length of %d to %d bytes", min(minPart, left), left)
	}
	return nil
}

// receivePart reads the next part, of at most left bytes, into buffer. On an error, it also
// returns the bytes that it read before.
func receivePart(r io.Reader, buffer []byte, left int64) ([]byte, error) {
	buffer = buffer[:min(left, int64(len(buffer)))]
	began, n := time.Now(), 0
	for n < len(buffer) && (n < minPart || time.Since(began) < partTime) {
		more, err := r.Read(buffer[n:])
		n += more
		if err != nil && n < len(buffer) {
			return buffer[:n], err
		}
	}
	return buffer[:n], nil
}

// lockUpload waits until no other request writes to u, and checks that none has moved it.
func (s *Service) lockUpload(ctx context.Context, u Upload) (unlock func(), err error) {
	mine := make(chan struct{})
	for {
		other, busy := s.writing.LoadOrStore(u.ID, mine)
		if !busy {
			break
		}
		<-other.(chan struct{})
	}
	unlock = func() {
		s.writing.Delete(u.ID)
		close(mine)
	}
	err = s.view(ctx, u.org, func(tx *store.Tx) error {
		now, err := s.readUpload(ctx, tx, u.org, u.ID)
		if err == nil && now.Offset != u.Offset {
			return errs.E(errs.Conflict, "another request has moved the upload to byte %d", now.Offset)
		}
		return err
	})
	if err != nil {
		unlock()
		return nil, err
	}
	return unlock, nil
}

// addPart stores the part at u.Offset.
func (s *Service) addPart(ctx context.Context, u Upload, part []byte) error {
	unlock, err := s.lockUpload(ctx, u)
	if err != nil {
		return err
	}
	defer unlock()
	ctx, cancel := context.WithTimeout(ctx, stall)
	defer cancel()
	if err := s.Blobs.PutPart(ctx, u.part(u.Offset), part); err != nil {
		return outage.Wrap(err)
	}
	// Commit point. After a crash before it, the part is sent and stored again.
	u.Offset += int64(len(part))
	return s.setOffset(ctx, u)
}

// publish makes the version from the stored parts and the last one, which starts at u.Offset.
func (s *Service) publish(ctx context.Context, a iam.Actor, u Upload, last []byte) error {
	unlock, err := s.lockUpload(ctx, u)
	if err != nil {
		return err
	}
	defer unlock()
	if u.repeated {
		if err := s.confirm(ctx, a, u.in(u.org)); !lost(err) {
			return outage.Wrap(err)
		}
	}
	parts := &partReader{end: u.Offset, read: func(offset int64) ([]byte, error) {
		if err := s.stopping(); err != nil {
			return nil, err
		}
		return s.Blobs.ReadPart(ctx, u.part(offset))
	}}
	_, err = s.put(ctx, a, u.in(u.org), io.MultiReader(parts, bytes.NewReader(last)))
	switch {
	case lost(err):
		u.Offset = parts.offset
		if err := s.setOffset(ctx, u); err != nil {
			return err
		}
		return errs.E(errs.Conflict, "the server's copy is damaged or missing; continue the upload at byte %d", u.Offset)
	case errs.CodeOf(err) == errs.Invalid:
		if err := s.update(ctx, u.org, func(tx *store.Tx) error { return s.discard(ctx, tx, a, u, "wrong digest") }); err != nil {
			return err
		}
	}
	return err
}

// confirm repeats the push of an existing version without its bytes, if the stored file is intact.
func (s *Service) confirm(ctx context.Context, a iam.Actor, x Artifact) error {
	file, err := s.Blobs.Read(ctx, x.ref(), 0)
	if err != nil {
		return err
	}
	defer file.Close()
	if _, err := io.Copy(io.Discard, &checked{r: file, check: s.stopping}); err != nil {
		return err
	}
	return s.change(ctx, a, x.Org, func(tx *store.Tx) error {
		_, err := read(ctx, tx, x.Org, x.Name, x.Version)
		if errs.CodeOf(err) == errs.NotFound {
			return fs.ErrNotExist // it was deleted meanwhile, so the sweep may take its file
		}
		if err != nil {
			return err
		}
		_, err = s.insert(ctx, tx, a, x)
		return err
	})
}

// lost reports whether an error says that stored bytes are missing or damaged.
func lost(err error) bool { return errors.Is(err, fs.ErrNotExist) || errors.Is(err, blob.ErrDamaged) }

// A partReader reads the stored parts of an upload in order.
type partReader struct {
	read        func(offset int64) ([]byte, error)
	offset, end int64 // of the next part, and of the last
	rest        []byte
}

func (r *partReader) Read(p []byte) (int, error) {
	if len(r.rest) == 0 {
		if r.offset == r.end {
			return 0, io.EOF
		}
		part, err := r.read(r.offset)
		if err == nil && int64(len(part)) > r.end-r.offset {
			err = blob.ErrDamaged // a part from before the upload was set back
		}
		if err != nil {
			return 0, outage.Wrap(err)
		}
		r.rest, r.offset = part, r.offset+int64(len(part))
	}
	n := copy(p, r.rest)
	r.rest = r.rest[n:]
	return n, nil
}
