package opcua

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"time"

	"github.com/gopcua/opcua/ua"

	"github.com/keepmq/keepmq/internal/edge/plan"
)

const (
	frameHeader = 8       // bytes: the type, and the size
	maxChunk    = 0xFFFF  // bytes in one frame
	maxMessage  = 2 << 20 // bytes in one answer
)

var errHungUp = errors.New("the server closed the connection")

// A transport is a connection that carries frames (Part 6, 7.1).
type transport struct {
	conn    net.Conn
	timeout time.Duration
	frames  chan frame // closed when the connection has ended
	readErr error      // why it ended; set before frames is closed

	// The server's limits for requests. The last two are 0 if there is none.
	chunkSize              int
	messageSize, maxChunks uint32
}

type frame struct {
	data    []byte
	arrived time.Time
}

// dial connects to a server, and agrees on the limits.
func dial(ctx context.Context, source *plan.Source) (*transport, error) {
	conn, err := (&net.Dialer{Timeout: source.Timeout}).DialContext(ctx, "tcp", source.Target)
	if err != nil {
		return nil, err
	}
	t := &transport{conn: conn, timeout: source.Timeout, frames: make(chan frame, 4)}
	go t.readFrames()
	if err := t.hello(ctx, source.Address); err != nil {
		t.close()
		return nil, err
	}
	return t, nil
}

func (t *transport) hello(ctx context.Context, address string) error {
	hello := ua.NewBuffer([]byte("HELF"))
	for _, n := range []int{32 + len(address), 0, maxChunk, maxChunk, maxMessage, 0} {
		hello.WriteUint32(uint32(n))
	}
	hello.WriteString(address)
	if err := t.write(hello.Bytes()); err != nil {
		return err
	}
	answer, err := t.next(ctx, time.After(t.timeout))
	if err != nil {
		return err
	}
	r := &reader{rest: answer.data[frameHeader:]}
	r.uint32() // version
	t.chunkSize = int(min(r.uint32(), maxChunk))
	r.uint32() // the size of its own chunks
	t.messageSize, t.maxChunks = r.uint32(), r.uint32()
	if string(answer.data[:4]) != "ACKF" || r.err != nil || t.chunkSize < 1024 {
		return errMalformed
	}
	return nil
}

func (t *transport) readFrames() {
	defer close(t.frames)
	in := bufio.NewReader(t.conn)
	for {
		data, err := readFrame(in)
		if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
			err = errHungUp
		}
		if err != nil {
			t.readErr = err
			return
		}
		t.frames <- frame{data, time.Now()}
	}
}

func readFrame(in io.Reader) ([]byte, error) {
	var header [frameHeader]byte
	if _, err := io.ReadFull(in, header[:]); err != nil {
		return nil, err
	}
	size := binary.LittleEndian.Uint32(header[4:])
	if size < frameHeader || size > maxChunk {
		return nil, errors.New("the answer is not OPC UA; check the port")
	}
	data := make([]byte, size)
	copy(data, header[:])
	if _, err := io.ReadFull(in, data[frameHeader:]); err != nil {
		return nil, err
	}
	if string(header[:3]) == "ERR" {
		r := &reader{rest: data[frameHeader:]}
		return nil, fmt.Errorf("%w: %s", errHungUp, describe(r.status()))
	}
	return data, nil
}

var errNoAnswer = errors.New("no answer within the timeout")

// next waits for a frame. It returns errNoAnswer when expired fires.
func (t *transport) next(ctx context.Context, expired <-chan time.Time) (frame, error) {
	select {
	case <-ctx.Done():
		return frame{}, ctx.Err()
	case <-expired:
		return frame{}, errNoAnswer
	case f, ok := <-t.frames:
		if !ok {
			return frame{}, t.readErr
		}
		return f, nil
	}
}

func (t *transport) write(data []byte) error {
	if err := t.conn.SetWriteDeadline(time.Now().Add(t.timeout)); err != nil {
		return err
	}
	_, err := t.conn.Write(data)
	return err
}

// close ends the connection, and waits for readFrames.
func (t *transport) close() {
	t.conn.Close()
	for range t.frames {
		continue
	}
}
