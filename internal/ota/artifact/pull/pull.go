// Package pull downloads an artifact to a file. It resumes after a broken
// connection or a restart, and gives the file its name only if the digest is right.
package pull

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"os"
	"time"
)

const (
	attempts = 5 // consecutive attempts that receive no data
	stall    = time.Minute
)

// ErrMismatch says that the downloaded file is not the expected one.
var ErrMismatch = errors.New("the downloaded file does not have the expected SHA-256, and was deleted")

// A Refusal is an error answer of the server.
type Refusal struct {
	Status int
	Detail string
}

func (r *Refusal) Error() string { return r.Detail }

// Refused reads the problem document in an answer.
func Refused(res *http.Response) *Refusal {
	var p struct{ Detail string }
	_ = json.NewDecoder(io.LimitReader(res.Body, 8<<10)).Decode(&p) // the status alone is enough
	return &Refusal{res.StatusCode, cmp.Or(p.Detail, "the server answered "+res.Status)}
}

// Digest returns the SHA-256 in hex and the size of what r holds.
func Digest(r io.Reader) (string, int64, error) {
	sum := sha256.New()
	n, err := io.Copy(sum, r)
	return hex.EncodeToString(sum.Sum(nil)), n, err
}

// File downloads the response to req into the file name. During the download, the data is in name.DIGEST.part.
func File(c *http.Client, req *http.Request, name string, size int64, digest string) error {
	sum, err := hex.DecodeString(digest)
	if err != nil {
		return fmt.Errorf("read the expected digest: %w", err)
	}
	f, err := os.OpenFile(fmt.Sprintf("%s.%.6x.part", name, sum), os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	defer f.Close()
	if have, err := complete(c, req, f, size); err != nil {
		if have == 0 {
			_ = os.Remove(f.Name())
		}
		return err
	}
	got, _, err := Digest(io.NewSectionReader(f, 0, size+1))
	if err != nil {
		return err
	}
	// Windows neither renames nor removes an open file.
	if err := errors.Join(f.Sync(), f.Close()); err != nil {
		return err
	}
	if got != digest {
		return errors.Join(ErrMismatch, os.Remove(f.Name()))
	}
	return os.Rename(f.Name(), name)
}

func complete(c *http.Client, req *http.Request, f *os.File, size int64) (int64, error) {
	have, err := f.Seek(0, io.SeekEnd)
	for failures := 0; err == nil && have < size; {
		n, failed := appendRest(c, req, f, have, size)
		have, failures = have+n, failures+1
		if n > 0 {
			failures = 0
		}
		refusal, refused := errors.AsType[*Refusal](failed)
		_, local := errors.AsType[*fs.PathError](failed)
		permanent := refused && refusal.Status < 500 && refusal.Status != http.StatusTooManyRequests
		if local || permanent || failures == attempts {
			return have, failed
		}
		select {
		case <-time.After(time.Duration(failures) * time.Second):
		case <-req.Context().Done():
			err = req.Context().Err()
		}
	}
	return have, err
}

func appendRest(c *http.Client, req *http.Request, f io.Writer, have, size int64) (n int64, err error) {
	ctx, cancel := context.WithCancel(req.Context())
	defer cancel()
	watchdog := time.AfterFunc(stall, cancel)
	defer watchdog.Stop()
	req = req.Clone(ctx)
	req.Header.Set("Range", fmt.Sprintf("bytes=%d-", have))
	res, err := c.Do(req)
	if err != nil {
		return 0, err
	}
	defer res.Body.Close()
	body := watched{res.Body, watchdog}
	switch res.StatusCode {
	case http.StatusPartialContent:
	case http.StatusOK: // a proxy dropped the range
		if _, err := io.CopyN(io.Discard, body, have); err != nil {
			return 0, err
		}
	default:
		return 0, Refused(res)
	}
	if n, err = io.CopyN(f, body, size-have); err != nil {
		return n, fmt.Errorf("the download ended after %d of %d bytes: %w", have+n, size, err)
	}
	return n, nil
}

type watched struct {
	r        io.Reader
	watchdog *time.Timer
}

func (w watched) Read(p []byte) (int, error) {
	w.watchdog.Reset(stall)
	return w.r.Read(p)
}
