package wsframe

import (
	"encoding/binary"
	"io"
	"math"
	"math/bits"
	"unicode/utf8"
)

// A Decoder extracts the data from the frames of a client. The zero value is ready for
// the first frame. The size of a frame or a message costs no memory.
type Decoder struct {
	header     [14]byte // of the current frame
	have       uint8    // bytes of header that have arrived
	inPayload  bool     // the header is complete
	fragmented bool     // a message has begun and not ended
	status     Status   // to close with, once err is set
	key        uint32   // the masking key, rotated so that its lowest byte is the next one
	remaining  uint64   // bytes of the payload that are still to come
	control    []byte   // the payload of a control frame so far
	err        error
}

// Decoded is the result of Decode.
type Decoded struct {
	Data    int      // bytes of data, which are now at the start of the buffer
	Pings   [][]byte // the payload of each Ping
	Skipped int      // bytes of control frames and empty frames
}

// An Error says that the client has broken the protocol, or has sent text.
type Error string

func (e Error) Error() string { return "websocket: " + string(e) }

// Err returns why the stream has ended: io.EOF after a Close frame, an Error after a
// mistake, and nil while it goes on.
func (d *Decoder) Err() error { return d.err }

// CloseStatus returns the status for the server's Close frame: the status of the client's
// Close frame, or the one for the client's protocol error.
func (d *Decoder) CloseStatus() Status {
	if d.status == 0 {
		return StatusNormal
	}
	return d.status
}

// Decode takes the next bytes from the client and decodes them in place. It stops
// where the stream ends, which Err then reports. Data before that point is valid.
func (d *Decoder) Decode(b []byte) Decoded {
	var out Decoded
	for rest := b; len(rest) > 0 && d.err == nil; {
		if !d.inPayload {
			rest = rest[d.readHeader(rest):]
			if !d.inPayload {
				break
			}
			if d.isControl() || d.remaining == 0 {
				out.Skipped += int(d.have) + int(d.remaining)
			}
		}
		payload := rest[:min(uint64(len(rest)), d.remaining)]
		rest = rest[len(payload):]
		d.remaining -= uint64(len(payload))
		if d.isControl() {
			d.unmask(payload, payload)
			d.control = append(d.control, payload...)
		} else {
			d.unmask(b[out.Data:], payload)
			out.Data += len(payload)
		}
		if d.remaining == 0 {
			d.endFrame(&out)
		}
	}
	return out
}

func (d *Decoder) opcode() byte    { return d.header[0] & opcodeBits }
func (d *Decoder) isControl() bool { return d.opcode() >= opClose }

// readHeader consumes the header bytes at the start of b, and returns how many
// it consumed.
func (d *Decoder) readHeader(b []byte) int {
	const fixed, keySize = 2, 4
	used := 0
	if d.have < fixed {
		used = d.fillHeader(b, fixed)
		if d.have < fixed {
			return used
		}
		d.checkHeader()
		if d.err != nil {
			return used
		}
	}
	length := d.header[1] & lengthBits
	size := uint8(fixed + keySize)
	switch length {
	case length16:
		size += 2
	case length64:
		size += 8
	}
	used += d.fillHeader(b[used:], size)
	if d.have < size {
		return used
	}
	switch length {
	case length16:
		d.remaining = uint64(binary.BigEndian.Uint16(d.header[fixed:]))
	case length64:
		d.remaining = binary.BigEndian.Uint64(d.header[fixed:])
	default:
		d.remaining = uint64(length)
	}
	if d.remaining > math.MaxInt64 {
		d.fail(StatusProtocolError, "the highest bit of a length is set")
		return used
	}
	d.key = binary.LittleEndian.Uint32(d.header[size-keySize:])
	d.inPayload = true
	return used
}

// fillHeader copies from b until the header has size bytes, and returns how many it took.
func (d *Decoder) fillHeader(b []byte, size uint8) int {
	n := copy(d.header[d.have:size], b)
	d.have += uint8(n)
	return n
}

// checkHeader checks the first two bytes of a frame (sections 5.1 to 5.5).
func (d *Decoder) checkHeader() {
	opcode := d.opcode()
	switch {
	case d.header[0]&reservedBits != 0:
		d.fail(StatusProtocolError, "a reserved bit is set")
	case d.header[1]&maskBit == 0:
		d.fail(StatusProtocolError, "a frame is not masked")
	case opcode > opPong, opcode > opBinary && opcode < opClose:
		d.fail(StatusProtocolError, "an opcode is reserved")
	case d.isControl() && d.header[0]&finalBit == 0:
		d.fail(StatusProtocolError, "a control frame is fragmented")
	case d.isControl() && d.header[1]&lengthBits > maxShort:
		d.fail(StatusProtocolError, "a control frame has more than 125 bytes")
	case d.isControl():
	case opcode == opContinuation && !d.fragmented:
		d.fail(StatusProtocolError, "a continuation frame follows no fragment")
	case opcode != opContinuation && d.fragmented:
		d.fail(StatusProtocolError, "a message begins within another")
	case opcode == opText:
		d.fail(StatusUnsupportedData, "a message is text; it must be binary")
	}
}

// unmask unmasks src into dst, which may overlap it if it does not begin after it.
func (d *Decoder) unmask(dst, src []byte) {
	wide := uint64(d.key)<<32 | uint64(d.key)
	for len(src) >= 8 {
		binary.LittleEndian.PutUint64(dst, binary.LittleEndian.Uint64(src)^wide)
		dst, src = dst[8:], src[8:]
	}
	for i, c := range src {
		dst[i] = c ^ byte(d.key)
		d.key = bits.RotateLeft32(d.key, -8)
	}
}

// endFrame acts on a complete frame, and makes ready for the next.
func (d *Decoder) endFrame(out *Decoded) {
	switch d.opcode() {
	case opBinary, opContinuation:
		d.fragmented = d.header[0]&finalBit == 0
	case opPing:
		out.Pings = append(out.Pings, d.control)
	case opClose:
		d.closed(d.control)
	}
	d.have, d.inPayload, d.control = 0, false, nil
}

// closed ends the stream at a Close frame with this payload (section 5.5.1).
func (d *Decoder) closed(payload []byte) {
	switch len(payload) {
	case 0:
		d.err = io.EOF
		return
	case 1:
		d.fail(StatusProtocolError, "a Close frame has half a status")
		return
	}
	status := Status(binary.BigEndian.Uint16(payload))
	switch {
	case !status.sendable():
		d.fail(StatusProtocolError, "a Close frame has a status that must not be sent")
	case !utf8.Valid(payload[2:]):
		d.fail(StatusInvalidText, "the reason in a Close frame is not UTF-8")
	default:
		d.status, d.err = status, io.EOF
	}
}

func (d *Decoder) fail(s Status, err Error) { d.status, d.err = s, err }
