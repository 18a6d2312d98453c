package client

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/url"
	"strconv"
	"time"
)

const (
	uploadTimeout = time.Minute // without progress, before UploadArtifact gives up
	maxRewinds    = 3           // times that the server may ask for bytes again
)

// UploadArtifact stores content as a version, and returns it. Unlike PushArtifact, it
// sends only what the server lacks, also of an earlier call, and continues after failures
// until a minute has passed without progress.
//
// If progress is not nil, it is called with each position that the upload reaches,
// possibly from another goroutine.
func (c *Client) UploadArtifact(ctx context.Context, org string, file UploadFile, content io.ReaderAt, progress func(offset int64)) (out Artifact, err error) {
	uploads := "/orgs/" + url.PathEscape(org) + "/artifact-uploads"
	version := "/orgs/" + url.PathEscape(org) + "/artifacts/" + url.PathEscape(file.Name) + "/" + url.PathEscape(file.Version)
	var u ArtifactUpload
	if err := c.Do(ctx, http.MethodPost, uploads, file, &u); err != nil {
		return out, err
	}
	moved, rewinds := time.Now(), 0
	for {
		err := c.sendRest(ctx, uploads, u, content, progress)
		if err == nil {
			err = c.Do(ctx, http.MethodGet, version, nil, &out)
			return out, err
		}
		// The upload is gone if an earlier request has finished it meanwhile.
		finished := statusOf(err) == http.StatusNotFound && c.Do(ctx, http.MethodGet, version, nil, &out) == nil
		if !finished && statusOf(err) != http.StatusConflict && !passing(err) {
			return Artifact{}, err
		}
		next, failed := c.findUpload(ctx, uploads, file, statusOf(err) == http.StatusConflict)
		switch {
		case failed != nil:
			return Artifact{}, failed
		case next.Offset > u.Offset:
			moved = time.Now()
		case next.Offset < u.Offset && rewinds < maxRewinds:
			moved, rewinds = time.Now(), rewinds+1
		case next.Offset < u.Offset || time.Since(moved) > uploadTimeout:
			return Artifact{}, err
		}
		u = next
	}
}

// findUpload asks where an upload continues, and waits for a server that is away.
func (c *Client) findUpload(ctx context.Context, uploads string, file UploadFile, soon bool) (u ArtifactUpload, err error) {
	wait := pause
	if soon {
		wait = pause / 10
	}
	for began := time.Now(); ; wait = pause {
		select {
		case <-ctx.Done():
			return u, ctx.Err()
		case <-time.After(wait):
		}
		err = c.Do(ctx, http.MethodPost, uploads, file, &u)
		if err == nil || !passing(err) || time.Since(began) > uploadTimeout {
			return u, err
		}
	}
}

// statusOf returns the status of a refusal, or 0 for any other error.
func statusOf(err error) int {
	var refused *Error
	if errors.As(err, &refused) {
		return refused.Status
	}
	return 0
}

// passing reports whether a later attempt may succeed.
func passing(err error) bool {
	var unreadable *fs.PathError
	var untrusted *tls.CertificateVerificationError
	if errors.As(err, &unreadable) || errors.As(err, &untrusted) || errors.Is(err, errShrunk) {
		return false
	}
	status := statusOf(err)
	return status == 0 || status >= http.StatusInternalServerError || status == http.StatusTooManyRequests
}

// sendRest sends content from the upload's offset to its end, in one request.
func (c *Client) sendRest(ctx context.Context, uploads string, u ArtifactUpload, content io.ReaderAt, progress func(int64)) error {
	if u.Offset < 0 || u.Offset >= u.Size {
		return &Error{Status: http.StatusBadRequest, Title: "the server named an offset outside the file"}
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	body := &uploadBody{content: content, offset: u.Offset, size: u.Size, progress: progress, watchdog: time.AfterFunc(uploadTimeout/2, cancel)}
	defer body.watchdog.Stop()
	req, err := http.NewRequestWithContext(ctx, http.MethodPatch, c.Server+"/api/v1"+uploads+"/"+url.PathEscape(u.ID), body)
	if err != nil {
		return fmt.Errorf("make request: %w", err)
	}
	req.ContentLength = u.Size - u.Offset
	req.Header.Set("Content-Type", "application/offset+octet-stream")
	req.Header.Set("Tus-Resumable", "1.0.0")
	req.Header.Set("Upload-Offset", strconv.FormatInt(u.Offset, 10))
	res, err := c.authorised(req)
	if err != nil {
		return err
	}
	_, _, err = read(res)
	return err
}

var errShrunk = errors.New("the file became shorter while it was sent")

// An uploadBody reads the rest of a file. Its watchdog ends a request that sends nothing,
// as when a link fails without closing the connection.
type uploadBody struct {
	content      io.ReaderAt
	offset, size int64
	progress     func(int64)
	watchdog     *time.Timer
}

func (b *uploadBody) Read(p []byte) (int, error) {
	if b.offset == b.size {
		return 0, io.EOF
	}
	if b.progress != nil {
		b.progress(b.offset)
	}
	p = p[:min(int64(len(p)), b.size-b.offset)]
	n, err := b.content.ReadAt(p, b.offset)
	b.offset += int64(n)
	if b.offset == b.size {
		b.watchdog.Stop() // checking a large file takes the server a while
	} else {
		b.watchdog.Reset(uploadTimeout / 2)
	}
	switch {
	case n == len(p):
		return n, nil
	case errors.Is(err, io.EOF):
		return n, errShrunk
	}
	return n, err
}
