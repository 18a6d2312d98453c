package inflight

import (
	"context"
	"errors"
	"io"
	"net/http"
)

// LimitBody is http.MaxBytesReader for a body that a handler will hold in memory, except that
// one whose declared length is too large is not read at all. It returns how many bytes can be
// read at most, which a later Admit charges.
func LimitBody(r *http.Request, limit int64) (size int64) {
	if r.Body == nil {
		return 0
	}
	body := &limitedBody{ReadCloser: http.MaxBytesReader(nil, r.Body, limit), request: requestOf(r.Context())}
	switch {
	case r.ContentLength > limit:
		body.refusal = &http.MaxBytesError{Limit: limit}
	case r.ContentLength < 0:
		size = limit
	default:
		size = r.ContentLength
	}
	if body.request != nil {
		body.request.size = size
	}
	r.Body = body
	return size
}

// TooLarge reports whether reading the body of the request of ctx has failed at its limit.
func TooLarge(ctx context.Context) bool {
	r := requestOf(ctx)
	return r != nil && r.tooLarge.Load()
}

type limitedBody struct {
	io.ReadCloser
	request *request // nil without Handler
	refusal error
}

func (b *limitedBody) Read(p []byte) (int, error) {
	n, err := 0, b.refusal
	if err == nil {
		n, err = b.ReadCloser.Read(p)
	}
	if _, tooLarge := errors.AsType[*http.MaxBytesError](err); tooLarge && b.request != nil {
		b.request.tooLarge.Store(true)
	}
	return n, err
}
