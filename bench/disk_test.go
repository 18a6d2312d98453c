package main

import "testing"

func TestParseDiskUse(t *testing.T) {
	got, err := parseDiskUse("  81 43 4584 14  855 110 5318 73  0 19 96  30 43 529 5  45 342\n")
	if want := (diskUse{written: 5318 * 512, flushes: 45}); err != nil || got != want {
		t.Errorf("got %+v, %v; want %+v", got, err, want)
	}
	if _, err := parseDiskUse("81 43 4584 14 855 110 5318 73 0 19 96"); err == nil {
		t.Error("counters without flushes are accepted")
	}
}
