package transfer

import (
	"context"
	"errors"
	"io"
	"net/http"
	"time"

	"github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/internal/iam"
)

type callerKey struct{}

// Caller returns the actor of a request that a client from Local has made. No other request has one.
func Caller(ctx context.Context) (iam.Actor, bool) {
	actor, ok := ctx.Value(callerKey{}).(iam.Actor)
	return actor, ok
}

// Local returns a client that calls an API in this process, as an actor who is already authenticated.
func Local(api http.Handler, actor iam.Actor) *client.Client {
	return &client.Client{Server: "https://localhost", Agent: "keepmq-export", HTTP: &http.Client{Transport: localTransport{api, actor}}}
}

type localTransport struct {
	api   http.Handler
	actor iam.Actor
}

// RoundTrip implements http.RoundTripper. It returns when the handler has begun its answer.
func (t localTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(context.WithValue(r.Context(), callerKey{}, t.actor))
	r.RemoteAddr, r.RequestURI = t.actor.Address, r.URL.RequestURI()
	if r.Body == nil {
		r.Body = http.NoBody
	}
	body, writer := io.Pipe()
	w := &localResponse{PipeWriter: writer, header: http.Header{}, begun: make(chan *http.Response, 1)}
	go w.serve(t.api, r)
	response := <-w.begun
	response.Body, response.Request = body, r
	return response, nil
}

// A localResponse is an http.ResponseWriter whose body is a pipe.
type localResponse struct {
	*io.PipeWriter
	header  http.Header
	begun   chan *http.Response
	written bool
}

func (w *localResponse) serve(api http.Handler, r *http.Request) {
	defer r.Body.Close()
	defer func() {
		if recover() != nil { // a handler aborts a stream with a panic, and has logged why
			w.WriteHeader(http.StatusInternalServerError)
			w.CloseWithError(errors.New("the answer was cut off; the server's log says why"))
		}
	}()
	api.ServeHTTP(w, r)
	w.WriteHeader(http.StatusOK)
	w.CloseWithError(nil)
}

func (w *localResponse) Header() http.Header { return w.header }

func (w *localResponse) WriteHeader(status int) {
	if !w.written {
		w.written = true
		w.begun <- &http.Response{StatusCode: status, Header: w.header.Clone(), ContentLength: -1}
	}
}

func (w *localResponse) Write(p []byte) (int, error) {
	w.WriteHeader(http.StatusOK)
	return w.PipeWriter.Write(p)
}

// Flush implements http.Flusher. A pipe holds nothing back.
func (w *localResponse) Flush() { w.WriteHeader(http.StatusOK) }

// SetWriteDeadline is for http.ResponseController. The deadlines that matter are those of the real connection.
func (*localResponse) SetWriteDeadline(time.Time) error { return nil }

// SetReadDeadline is like SetWriteDeadline.
func (*localResponse) SetReadDeadline(time.Time) error { return nil }
