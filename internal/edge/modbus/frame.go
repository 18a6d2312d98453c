package modbus

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"github.com/keepmq/keepmq/internal/edge/plan"
)

// An exception is a device's refusal of a request.
type exception byte

func (e exception) Error() string {
	text := map[exception]string{
		1:  "the device does not have this table",
		2:  "the device has no such address; addresses count from 0, so a manual's 40001 is holding 0",
		3:  "the device refuses to read this many registers",
		4:  "the device reports an internal failure",
		6:  "the device is busy",
		10: "the gateway has no path to this unit",
		11: "the unit behind the gateway does not answer",
	}[e]
	return fmt.Sprintf("%s (exception %d)", cmp.Or(text, "the device refuses"), byte(e))
}

// refused reports whether the unit itself answered with an exception.
func refused(err error) bool {
	e, ok := errors.AsType[exception](err)
	return ok && e != 10 && e != 11
}

var (
	errMismatch = errors.New("the answer does not fit the request; check the protocol in the address")
	errChecksum = errors.New("the answer is garbled; check baud, parity, termination, and that no two units share an ID")
	errSilent   = errors.New("no answer; check power, cable and unit")
)

// A request reads count registers or bits.
type request struct {
	unit         byte
	table        plan.Table
	first, count int
}

// size is the number of data bytes in the answer.
func (q request) size() int {
	if q.table.Bits() {
		return (q.count + 7) / 8
	}
	return 2 * q.count
}

func (q request) body() []byte {
	return []byte{q.unit, byte(q.table), byte(q.first >> 8), byte(q.first), byte(q.count >> 8), byte(q.count)}
}

func (q request) tcp(id uint16) []byte {
	return append([]byte{byte(id >> 8), byte(id), 0, 0, 0, 6}, q.body()...)
}

func (q request) rtu() []byte { return binary.LittleEndian.AppendUint16(q.body(), crc(q.body())) }

// data returns the data in an answer of at least three bytes: unit, function and length.
func (q request) data(b []byte) ([]byte, error) {
	switch {
	case b[0] == q.unit && b[1] == byte(q.table)|0x80:
		return nil, exception(b[2])
	case b[0] != q.unit || b[1] != byte(q.table) || int(b[2]) != q.size() || len(b) != 3+q.size():
		return nil, errMismatch
	}
	return b[3:], nil
}

func (q request) readTCP(r io.Reader, id uint16) ([]byte, error) {
	var head [6]byte
	if _, err := io.ReadFull(r, head[:]); err != nil {
		return nil, err
	}
	if binary.BigEndian.Uint16(head[:]) != id || head[2]|head[3]|head[4] != 0 || head[5] < 3 {
		return nil, errMismatch
	}
	b := make([]byte, head[5])
	if _, err := io.ReadFull(r, b); err != nil {
		return nil, err
	}
	return q.data(b)
}

func (q request) readRTU(r io.Reader) ([]byte, error) {
	b := make([]byte, 5) // an exception, which is the shortest answer
	if _, err := io.ReadFull(r, b); err != nil {
		return nil, err
	}
	if b[1]&0x80 == 0 {
		b = append(b, make([]byte, b[2])...)
		if _, err := io.ReadFull(r, b[5:]); err != nil {
			return nil, errChecksum
		}
	}
	if crc(b) != 0 {
		return nil, errChecksum
	}
	return q.data(b[:len(b)-2])
}

// crc is CRC-16/MODBUS. It is 0 for a frame that ends in its own checksum.
func crc(b []byte) uint16 {
	sum := uint16(0xFFFF)
	for _, c := range b {
		sum ^= uint16(c)
		for range 8 {
			sum = sum>>1 ^ sum&1*0xA001
		}
	}
	return sum
}
