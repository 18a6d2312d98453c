package dump

import (
	"encoding/binary"
	"errors"
	"fmt"
)

// A row is its values in the order of the columns: a tag, then a number, which for
// text and bytes is their length.
const (
	tagNull = iota
	tagNumber
	tagText
	tagBytes
)

var errRow = errors.New("a row is malformed")

func appendRow[V any](b []byte, values []V) ([]byte, error) {
	for _, v := range values {
		switch v := any(v).(type) {
		case nil:
			b = append(b, tagNull, 0)
		case bool:
			b = append(b, tagNumber, 0)
			if v {
				b = binary.AppendVarint(b[:len(b)-1], 1)
			}
		case int64:
			b = binary.AppendVarint(append(b, tagNumber), v)
		case string:
			b = append(binary.AppendVarint(append(b, tagText), int64(len(v))), v...)
		case []byte:
			b = append(binary.AppendVarint(append(b, tagBytes), int64(len(v))), v...)
		default:
			return nil, fmt.Errorf("a column of type %T is not portable", v)
		}
	}
	return b, nil
}

func parseRow(b []byte, types []string) ([]any, error) {
	values := make([]any, len(types))
	for i, typ := range types {
		if len(b) == 0 {
			return nil, errRow
		}
		tag := b[0]
		n, size := binary.Varint(b[1:])
		if size <= 0 || tag > tagBytes || tag >= tagText && (n < 0 || n > int64(len(b)-1-size)) {
			return nil, errRow
		}
		switch b = b[1+size:]; {
		case tag == tagNumber && typ == "BOOLEAN":
			values[i] = n != 0
		case tag == tagNumber:
			values[i] = n
		case tag == tagText:
			values[i], b = string(b[:n]), b[n:]
		case tag == tagBytes:
			values[i], b = b[:n], b[n:]
		}
	}
	if len(b) > 0 {
		return nil, errRow
	}
	return values, nil
}
