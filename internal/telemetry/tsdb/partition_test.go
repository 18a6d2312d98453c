package tsdb

import (
	"fmt"
	"testing"
)

func TestPartitionOfIsEvenAndFixed(t *testing.T) {
	var counts [6]int
	for i := range 6000 {
		counts[PartitionOf(fmt.Sprint("meter:", i), len(counts))]++
	}
	if want := [6]int{992, 1022, 967, 993, 1031, 995}; counts != want {
		t.Errorf("%v, want %v: stored readings would no longer be found", counts, want)
	}
}
