package broker

import (
	"cmp"
	"sync"
	"time"

	"github.com/keepmq/keepmq/internal/broker/wsframe"
)

// A webSocket carries MQTT in the binary frames of a WebSocket. It keeps no buffer between
// calls, and waits only where its peer does, so it is polled like plain TLS.
//
// Only the connection's reader reads, and only its flusher writes: a Pong must not land
// inside another frame, and the reader must not wait for the client to take one.
type webSocket struct {
	*peer
	owner *conn

	decoder wsframe.Decoder // of the reader

	mu     sync.Mutex     // guards the fields below
	pongs  []byte         // frames that wait for the flusher
	status wsframe.Status // for our Close frame, if the client's frames have ended; 0: they have not

	closeSent bool // used by the flusher, and afterwards by Close
}

// maxPongs bounds the bytes of the Pongs that wait. Beyond it they give way to those
// for later Pings, as RFC 6455 section 5.5.3 allows.
const maxPongs = 4 << 10

// Read reads from the peer once. It returns 0 and no error if what came held no data.
func (w *webSocket) Read(b []byte) (int, error) {
	if err := w.decoder.Err(); err != nil {
		return 0, err
	}
	n, err := w.peer.Read(b)
	if n == 0 {
		return 0, err
	}
	got := w.decoder.Decode(b[:n]) // an error from the read or from the decoder is returned by the next call
	if w.decoder.Err() != nil {
		w.mu.Lock()
		w.status = w.decoder.CloseStatus()
		w.mu.Unlock()
	}
	if len(got.Pings) > 0 {
		w.queuePongs(got.Pings)
		w.owner.flushPongs()
	}
	if got.Skipped > 0 || len(got.Pings) > 0 {
		return got.Data, w.owner.chargeFrames(len(got.Pings), got.Skipped)
	}
	return got.Data, nil
}

func (w *webSocket) queuePongs(pings [][]byte) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, ping := range pings {
		if len(w.pongs) > maxPongs {
			w.pongs = w.pongs[:0]
		}
		w.pongs = wsframe.AppendPong(w.pongs, ping)
	}
}

// writePongs writes the Pongs that wait.
func (w *webSocket) writePongs() error {
	w.mu.Lock()
	pongs := w.pongs
	w.pongs = nil
	w.mu.Unlock()
	if len(pongs) == 0 {
		return nil
	}
	_, err := w.peer.Write(pongs)
	return err
}

// frames are buffers for one frame, since its header and payload should share a TLS record.
var frames = sync.Pool{New: func() any { b := make([]byte, 0, wsframe.MaxHeader+maxWrite); return &b }}

// Write sends b as one message.
func (w *webSocket) Write(b []byte) (int, error) {
	buf := frames.Get().(*[]byte)
	defer frames.Put(buf)
	if _, err := w.peer.Write(wsframe.AppendBinary((*buf)[:0], b)); err != nil {
		return 0, err
	}
	return len(b), nil
}

// writeClose sends the Close frame, within the write deadline. It reports whether this
// call has sent it.
func (w *webSocket) writeClose() bool {
	if w.closeSent {
		return false
	}
	w.closeSent = true
	w.mu.Lock()
	status := cmp.Or(w.status, wsframe.StatusNormal)
	w.mu.Unlock()
	_, err := w.peer.Write(wsframe.AppendClose(nil, status))
	return err == nil
}

// finish does the closing handshake, after the reader and the flusher have ended. If await is set,
// it waits for the client's Close frame. If that frame reached a closed socket, the TCP reset
// could overtake our last packets, and a browser would report an abnormal closure.
func (w *webSocket) finish(await bool) {
	_ = w.SetDeadline(time.Now().Add(closeTimeout)) // fails only if it is closed, which the write reports
	if !w.writeClose() || !await {
		return
	}
	if w.wire != nil {
		w.wire.WaitOnRead()
	}
	buf := make([]byte, few)
	for w.decoder.Err() == nil {
		n, err := w.peer.Read(buf)
		if err != nil {
			return
		}
		w.decoder.Decode(buf[:n])
	}
}

// flushPongs makes the flusher run, even if there is no packet to write.
func (c *conn) flushPongs() {
	o := &c.out
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.end != nil {
		return
	}
	o.buf = o.take()
	o.pongs = true
	c.flushLocked()
}

// writePongs writes the Pongs that wait, if the connection is a WebSocket. The flusher calls it.
func (c *conn) writePongs() error {
	if ws, ok := c.nc.(*webSocket); ok {
		return ws.writePongs()
	}
	return nil
}

// chargeFrames charges frames that carry no MQTT to the client's rate limits; a Ping counts like
// a PINGREQ. Otherwise a stream of them could occupy a worker for ever. A client without a
// session is not charged, because it has its own goroutine and a short deadline.
func (c *conn) chargeFrames(pings, size int) error {
	if c.sess == nil {
		return nil
	}
	c.at = 0 // the read may have waited
	return c.slow(pings, size)
}
