package inflight

import (
	"bufio"
	"context"
	"net"
	"net/http"
	"sync/atomic"
)

const (
	// SmallBody is the size up to which a body is not charged in bytes, because the limit on requests covers it.
	// So uploads that exhaust the byte budget do not delay ordinary requests.
	SmallBody = 64 << 10
	// ReceiveWindow is the most that an HTTP/2 server may be configured to buffer for a connection.
	ReceiveWindow = 256 << 10
)

type requestKey struct{}

// A request is the state that Handler keeps in a request's context.
type request struct {
	budget   *Budget
	ticket   ticket
	buffered int64 // of a large body, before the handler reads any
	size     int64 // of the body at most, as LimitBody has found
	tooLarge atomic.Bool
}

func requestOf(ctx context.Context) *request {
	r, _ := ctx.Value(requestKey{}).(*request)
	return r
}

// Handler counts each request to next for its client's address, and calls busy for one too many.
// A connection that is hijacked no longer counts. It includes Drain.
func (b *Budget) Handler(next http.Handler, address func(*http.Request) string, busy http.HandlerFunc) http.Handler {
	return Drain(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		counted := &request{budget: b}
		if r.ProtoMajor > 1 && r.ContentLength > SmallBody {
			counted.buffered = min(r.ContentLength, ReceiveWindow)
		}
		from := Caller{Tenant: address(r), Name: r.Header.Get("Authorization")} // unchecked, but it tells clients behind one address apart
		if !b.arrive(&counted.ticket, from, counted.buffered) {
			busy(w, r)
			return
		}
		defer b.release(&counted.ticket)
		next.ServeHTTP(countedWriter{w, counted}, r.WithContext(context.WithValue(r.Context(), requestKey{}, counted)))
	}))
}

// Admit counts the request of ctx and its body for a caller. It may wait a moment for room.
// It does nothing for a request that is admitted already, or that did not come through Handler.
func Admit(ctx context.Context, who Caller) error { return admit(ctx, who, amount{requests: 1}) }

// AdmitRead is Admit for a request whose answer may be large, such as a list, a page or an export.
func AdmitRead(ctx context.Context, who Caller) error {
	return admit(ctx, who, amount{requests: 1, reads: 1})
}

func admit(ctx context.Context, who Caller, want amount) error {
	r := requestOf(ctx)
	if r == nil {
		return nil
	}
	if r.size > SmallBody {
		want.bytes = r.size
	}
	// A body that waited would fill the window which it shares with the connection's other requests.
	mayWait := r.buffered == 0
	return r.budget.run(ctx, &r.ticket, who, want, mayWait)
}

// Stream counts an admitted request as a stream from now on: one that may last for hours and
// needs little memory, such as a download or a feed of events.
func Stream(ctx context.Context) error {
	r := requestOf(ctx)
	if r == nil {
		return nil
	}
	return r.budget.stream(&r.ticket)
}

// Detach returns a context for requests that a handler makes to its own server. They count
// as part of the handler's request.
func Detach(ctx context.Context) context.Context {
	return context.WithValue(ctx, requestKey{}, nil)
}

type countedWriter struct {
	http.ResponseWriter
	request *request
}

// WriteHeader answers 413 on behalf of handlers that mistake a body over their limit for a malformed or an empty one.
func (w countedWriter) WriteHeader(status int) {
	if status/100 == 4 && w.request.tooLarge.Load() {
		status = http.StatusRequestEntityTooLarge
	}
	w.ResponseWriter.WriteHeader(status)
}

// Hijack implements http.Hijacker.
func (w countedWriter) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	conn, buffer, err := http.NewResponseController(w.ResponseWriter).Hijack()
	if err != nil {
		return nil, nil, err
	}
	w.request.budget.release(&w.request.ticket)
	return conn, buffer, nil
}

// Flush implements http.Flusher.
func (w countedWriter) Flush() { _ = w.FlushError() }

// FlushError is what http.ResponseController prefers to Flush.
func (w countedWriter) FlushError() error {
	return http.NewResponseController(w.ResponseWriter).Flush()
}

// Unwrap lets http.ResponseController reach the connection.
func (w countedWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }
