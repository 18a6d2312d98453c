package artifact

import (
	"net/http"
	"testing"
)

func TestRanges(t *testing.T) {
	x, whole := Artifact{Size: 10, SHA256: "ab"}, span{200, 0, 10}
	for header, want := range map[[2]string]span{
		{}: whole, {"bytes=5-2"}: whole, {"bytes=0-1,4-5"}: whole, {"bytes=2-", `"other"`}: whole,
		{"bytes=2-", `"ab"`}: {206, 2, 8}, {"Bytes=0-0"}: {206, 0, 1}, {"bytes=8-99"}: {206, 8, 2}, {"bytes=-3"}: {206, 7, 3}, {"bytes=-30"}: {206, 0, 10},
		{"bytes=10-"}: {status: 416}, {"bytes=-0"}: {status: 416},
	} {
		if got := x.requested(http.Header{"Range": {header[0]}, "If-Range": {header[1]}}); got != want {
			t.Errorf("%q: %v, want %v", header, got, want)
		}
	}
}

func FuzzRange(f *testing.F) {
	f.Add("bytes=1-2", uint32(5))
	f.Add("bytes=--1", uint32(0))
	f.Fuzz(func(t *testing.T, header string, size uint32) {
		x := Artifact{Size: int64(size) + 1}
		if s := x.requested(http.Header{"Range": {header}}); s.start < 0 || s.length < 0 || s.length > x.Size-s.start || (s.length == 0) != (s.status == 416) {
			t.Errorf("%+v", s)
		}
	})
}
