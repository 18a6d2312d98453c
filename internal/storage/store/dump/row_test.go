package dump

import (
	"reflect"
	"testing"
)

func FuzzRow(f *testing.F) {
	f.Add([]byte{}, int64(-1), true)
	f.Add([]byte{tagText, 200}, int64(1<<62), false)
	f.Fuzz(func(t *testing.T, b []byte, n int64, yes bool) {
		types := []string{"TEXT", "BYTEA", "BIGINT", "BOOLEAN", "TEXT"}
		_, _ = parseRow(b, types)
		want := []any{string(b), append([]byte{}, b...), n, yes, nil}
		row, _ := appendRow(nil, want)
		if got, err := parseRow(row, types); !reflect.DeepEqual(got, want) {
			t.Errorf("%v came back as %v, %v", want, got, err)
		}
	})
}
