package brokeradmin

import (
	"cmp"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/iam"
)

// A sortKey is an item's place in a list. It is short enough for a cursor.
type sortKey struct {
	text   string // the start of the text by which the list is sorted
	digest string // tells apart the items that have the same text
}

func (k sortKey) compare(other sortKey) int {
	return cmp.Or(strings.Compare(k.text, other.text), strings.Compare(k.digest, other.digest))
}

// A pageBuilder picks one sorted page from items that come in any order. It holds no more than
// that page, and one item that shows whether there is another.
type pageBuilder[T any] struct {
	list  string
	size  int
	after sortKey
	keys  []sortKey
	items []T
}

func newPageBuilder[T any](list string, p iam.Page) (*pageBuilder[T], error) {
	size, err := p.Size()
	if err != nil {
		return nil, err
	}
	text, sum, err := position(p, list)
	if err != nil {
		return nil, err
	}
	return &pageBuilder[T]{list: list, size: size, after: sortKey{text, sum}}, nil
}

// add offers an item that is sorted by text. Together with others, text must identify it.
func (b *pageBuilder[T]) add(item T, text string, others ...string) {
	key := sortKey{text: text[:min(len(text), maxCursorText)]}
	if key.text < b.after.text || len(b.keys) > b.size && key.text > b.keys[b.size].text {
		return // most items need no digest
	}
	key.digest = digest(text + "\x00" + strings.Join(others, "\x00"))
	if key.compare(b.after) <= 0 {
		return
	}
	i, _ := slices.BinarySearchFunc(b.keys, key, sortKey.compare)
	kept := min(len(b.keys), b.size) + 1
	b.keys = slices.Insert(b.keys, i, key)[:kept]
	b.items = slices.Insert(b.items, i, item)[:kept]
}

// page returns the page, and the cursor of the next one.
func (b *pageBuilder[T]) page() ([]T, string) {
	if len(b.items) <= b.size {
		return b.items, ""
	}
	last := b.keys[b.size-1]
	return b.items[:b.size], iam.Cursor(b.list, encodeText(last.text), last.digest)
}
