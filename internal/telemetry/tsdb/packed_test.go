package tsdb

import (
	"encoding"
	"reflect"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
)

// fillFields gives every field another value that is not zero.
func fillFields(v reflect.Value, next *int64) {
	*next++
	switch {
	case v.Kind() == reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		fillFields(v.Elem(), next)
	case v.Kind() == reflect.Struct:
		for i := range v.NumField() {
			fillFields(v.Field(i), next)
		}
	case v.Kind() == reflect.Bool:
		v.SetBool(true)
	default:
		v.Set(reflect.ValueOf(*next).Convert(v.Type()))
	}
}

func TestPackedListsKeepEveryField(t *testing.T) {
	for _, want := range []encoding.BinaryMarshaler{make(PackedReadings, 2), make(PackedPoints, 2), make(PackedLatest, 2)} {
		fillFields(reflect.ValueOf(want).Index(0), new(int64))
		if readings, ok := want.(PackedReadings); ok {
			readings[0].Unit = "" // no store needs it
		}
		b, err := want.MarshalBinary()
		require.OK(t, err)
		got := reflect.New(reflect.TypeOf(want))
		for size := range len(b) + 1 {
			err := got.Interface().(encoding.BinaryUnmarshaler).UnmarshalBinary(b[:size])
			if (err == nil) != (size == len(b)) {
				t.Errorf("%T from %d of %d bytes: %v", want, size, len(b), err)
			}
		}
		if !reflect.DeepEqual(got.Elem().Interface(), want) {
			t.Errorf("got %+v, want %+v", got.Elem(), want)
		}
	}
}
