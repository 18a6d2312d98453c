package httpproxy

import (
	"io"
	"net/http"
	"sync"
	"time"
)

// stallTime is how long a client may stop sending or reading. The handler at the other end
// limits the request as a whole.
const stallTime = time.Minute

type timedBody struct {
	io.ReadCloser
	mu      sync.Mutex               // guards control
	control *http.ResponseController // nil after the body or the handler has ended
}

func (b *timedBody) Read(p []byte) (int, error) {
	b.mu.Lock()
	if b.control != nil {
		_ = b.control.SetReadDeadline(time.Now().Add(stallTime))
	}
	b.mu.Unlock()
	n, err := b.ReadCloser.Read(p)
	if err != nil {
		b.detach()
	}
	return n, err
}

func (b *timedBody) detach() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.control = nil
}

type timedWriter struct {
	http.ResponseWriter
	control *http.ResponseController
}

func (w timedWriter) Write(p []byte) (int, error) {
	_ = w.control.SetWriteDeadline(time.Now().Add(stallTime))
	n, err := w.ResponseWriter.Write(p)
	if err == nil {
		err = w.control.Flush()
	}
	_ = w.control.SetWriteDeadline(time.Time{}) // an event stream may be idle for long
	return n, err
}

func (w timedWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }
