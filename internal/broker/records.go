package broker

import (
	"net"
	"sync"
	"sync/atomic"

	"github.com/keepmq/keepmq/internal/mqtt"
)

// maxRecord is the usual bound on the data in a TLS record. A client must buffer a whole record
// before it can decrypt it, and small devices have 2 to 4 KiB for that. With its
// overhead such a record fits into one TCP segment.
const maxRecord = 1400

// gentleStart is how many bytes a connection gets before records may exceed maxRecord,
// so that a large retained message does not cut a device off at every connect.
const gentleStart = 128 << 10

// sizeRecords lets the records of a burst be as large as its first packet. The client
// needs room for that packet anyway, and splitting large messages costs a fifth of the
// throughput.
func (c *conn) sizeRecords(burst []byte) {
	if len(burst) > maxRecord {
		h, _, _, _ := mqtt.Frame(burst, mqtt.MaxPacketSize) // we encoded it
		c.sizeRecordsFor(h.Size())
	}
}

// sizeRecordsFor lets records be as large as a packet of that size.
func (c *conn) sizeRecordsFor(packet int) {
	if c.written.Load() >= gentleStart {
		c.peer.record.Store(int32(packet))
	}
}

// Write sends b in small TLS records, which reach the socket together.
func (p *peer) Write(b []byte) (done int, err error) {
	size := max(maxRecord, int(p.record.Load()))
	if p.batch == nil || len(b) <= size {
		return p.Conn.Write(b)
	}
	p.batch.more.Store(true)
	for len(b)-done > size && err == nil {
		var n int
		n, err = p.Conn.Write(b[done : done+size])
		done += n
	}
	p.batch.more.Store(false)
	if err != nil {
		return done, err
	}
	n, err := p.Conn.Write(b[done:])
	return done + n, err
}

// A batcher lies below TLS and collects records, so that small ones do not cost a
// system call each. TLS never calls Write concurrently.
type batcher struct {
	net.Conn
	more atomic.Bool // another record follows at once
	held *[]byte     // from batches; nil between writes
}

// maxBatch has room for the records of maxWrite bytes.
const maxBatch = maxWrite + 2*maxRecord

var batches = sync.Pool{New: func() any { b := make([]byte, 0, maxBatch); return &b }}

func (w *batcher) Write(record []byte) (int, error) {
	more := w.more.Load()
	if w.held == nil {
		if !more {
			return w.Conn.Write(record)
		}
		w.held = batches.Get().(*[]byte)
	}
	*w.held = append(*w.held, record...)
	if more && len(*w.held)+len(record) <= maxBatch {
		return len(record), nil
	}
	_, err := w.Conn.Write(*w.held)
	*w.held = (*w.held)[:0]
	batches.Put(w.held)
	w.held = nil
	if err != nil {
		return 0, err
	}
	return len(record), nil
}
