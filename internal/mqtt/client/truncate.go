package client

import (
	"bufio"
	"encoding/binary"
	"io"

	"github.com/keepmq/keepmq/internal/mqtt"
)

// maxFixedHeader is a packet's first byte and the longest Remaining Length.
const maxFixedHeader = 5

// A truncator passes a stream of packets on, and cuts the end off each PUBLISH that is too large.
// Bytes that are not a valid packet pass unchanged, for the decoder to refuse.
type truncator struct {
	in      *bufio.Reader
	maxBody uint64

	header []byte // of the current packet, as far as it has not been read
	body   uint64 // bytes of the current packet that are still to be passed on
	excess uint64 // bytes to discard after those
}

func newTruncator(in io.Reader, maxPacket uint32) *truncator {
	return &truncator{in: bufio.NewReader(in), maxBody: uint64(max(maxPacket, maxFixedHeader) - maxFixedHeader)}
}

func (t *truncator) Read(b []byte) (int, error) {
	if len(t.header) == 0 && t.body == 0 {
		if err := t.nextPacket(); err != nil {
			return 0, err
		}
	}
	if len(t.header) > 0 {
		n := copy(b, t.header)
		t.header = t.header[n:]
		return n, nil
	}
	n, err := t.in.Read(b[:min(uint64(len(b)), t.body)])
	t.body -= uint64(n)
	return n, err
}

// nextPacket discards the excess of the last packet, and reads the fixed header of the next.
func (t *truncator) nextPacket() error {
	if _, err := t.in.Discard(int(t.excess)); err != nil {
		return err
	}
	t.excess = 0
	var header []byte
	for len(header) < 2 || header[len(header)-1] >= 0x80 && len(header) < maxFixedHeader {
		b, err := t.in.ReadByte()
		if err != nil {
			return err
		}
		header = append(header, b)
	}
	t.header = header
	t.body, _ = binary.Uvarint(header[1:]) // 0 if it is malformed
	if mqtt.Type(header[0]>>4) == mqtt.PUBLISH && t.body > t.maxBody {
		t.excess = t.body - t.maxBody
		t.body = t.maxBody
		t.header = binary.AppendUvarint(header[:1], t.body)
	}
	return nil
}
