package brokeradmin

import (
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/iam"
)

// Items come in a new order for each page, and many differ only beyond what a cursor holds.
func TestPagesHaveEveryItemOnce(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	var got []int
	p := iam.Page{Limit: 7}
	for range 100 {
		b, err := newPageBuilder[int]("test", p)
		require.OK(t, err)
		for _, i := range r.Perm(98) {
			b.add(i, strings.Repeat("€", i%3*200)+strconv.Itoa(i%10), strconv.Itoa(i))
		}
		page, next := b.page()
		got = append(got, page...)
		if next == "" {
			break
		}
		p.After = next
	}
	slices.Sort(got)
	if len(got) != 98 || len(slices.Compact(got)) != 98 {
		t.Errorf("the pages have %v", got)
	}
}

// The worst order is descending, in which every item enters the page.
func BenchmarkPageOf100000(b *testing.B) {
	for b.Loop() {
		builder, err := newPageBuilder[int]("test", iam.Page{})
		require.OK(b, err)
		for i := range 100_000 {
			builder.add(i, strconv.Itoa(999_999-i), "user", "ann")
		}
	}
}
