package topic

import (
	"fmt"
	"maps"
	"sync"
	"testing"
)

func TestPackKeepsEveryUpdate(t *testing.T) {
	var tree Tree[int]
	want := map[Filter]int{}
	var packing sync.WaitGroup
	for i := range 2*packFrom + 2000 {
		f := Filter{fmt.Sprintf("a/%d/%s", i%3001, []string{"#", "+/x", "y", "y/z"}[i%4])}
		tree.Update(f, func(int, bool) (int, bool) { return i, true })
		want[f] = i
		if i == packFrom {
			tree.Pack()
		} else if i%500 == 0 {
			packing.Go(tree.Pack)
		}
	}
	packing.Wait()
	if tree.packed.Load() == 0 || !maps.Equal(maps.Collect(tree.All), want) {
		t.Fatalf("packed at %d; %d of %d filters", tree.packed.Load(), tree.Len(), len(want))
	}
	for f, v := range want {
		if got, _ := tree.Get(f); got != v {
			t.Fatalf("%v has %d, want %d", f, got, v)
		}
	}
}
