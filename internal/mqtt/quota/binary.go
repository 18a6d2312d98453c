package quota

import (
	"bytes"
	"encoding/binary"
	"errors"
	"math"
)

// MarshalBinary writes each limit that is set as its name, a NUL and a varint.
func (s Limits) MarshalBinary() (b []byte, _ error) {
	for l, v := range s.n {
		if v != 0 {
			b = binary.AppendUvarint(append(append(b, Limit(l).String()...), 0), uint64(v))
		}
	}
	return b, nil
}

// UnmarshalBinary reads the output of MarshalBinary. It skips unknown limits, which a
// newer release may send.
func (s *Limits) UnmarshalBinary(b []byte) error {
	for *s = (Limits{}); len(b) > 0; {
		name, rest, _ := bytes.Cut(b, []byte{0})
		v, n := binary.Uvarint(rest)
		if n <= 0 || v > math.MaxInt64 {
			return errors.New("limits: malformed value")
		}
		if l, ok := Named(string(name)); ok {
			s.n[l] = int64(v)
		}
		b = rest[n:]
	}
	return nil
}
