package rpc

import (
	"github.com/fxamacker/cbor/v2"

	"github.com/keepmq/keepmq/internal/base/errs"
)

var (
	encoding = must(cbor.EncOptions{Time: cbor.TimeRFC3339Nano}.EncMode())
	// Go strings may hold any bytes, and a client's bad string must not break a link.
	decoding = must(cbor.DecOptions{UTF8: cbor.UTF8DecodeInvalid, MaxArrayElements: 1 << 24, MaxMapPairs: 1 << 24}.DecMode())
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// Marshal encodes v as it would cross a connection.
func Marshal(v any) ([]byte, error) {
	b, err := encoding.Marshal(v)
	if len(b) > maxBody {
		return nil, errs.E(errs.Invalid, "a message between server nodes has %d bytes; the limit is %d", len(b), maxBody)
	}
	return b, err
}

// Unmarshal decodes the output of Marshal.
func Unmarshal[T any](b []byte) (v T, err error) {
	err = decoding.Unmarshal(b, &v)
	return v, err
}
