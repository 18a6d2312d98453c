package devices

import (
	"context"
	"encoding/json"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/records"
)

// A MetadataFilter chooses by the metadata that is shown. Its keys are paths, such as site.floor, and each must
// lead to its value: a text, or a number or a boolean as it is written.
type MetadataFilter map[string]string

// maxMetadataFilters bounds the conditions of one statement.
const maxMetadataFilters = 20

func (f MetadataFilter) check() error {
	if len(f) > maxMetadataFilters {
		return errs.E(errs.Invalid, "a list can be filtered by at most %d keys of the metadata", maxMetadataFilters)
	}
	for _, value := range f {
		if err := iam.CheckText("a filter's value", value, records.MaxMetadata); err != nil {
			return err
		}
	}
	return nil
}

// narrow adds SQL conditions that every match meets, as a prefilter: the two databases have no common way to
// query JSON. Metadata without an escape sequence contains each value literally.
func (f MetadataFilter) narrow(q *iam.Statement) {
	for _, path := range slices.Sorted(maps.Keys(f)) {
		q.And("(REPLACE(metadata, %s, '') <> metadata OR REPLACE(metadata, %s, '') <> metadata)", f[path], `\`)
	}
}

func (f MetadataFilter) matches(metadata string) bool {
	if len(f) == 0 {
		return true
	}
	var object any
	if decodeMetadata(metadata, &object) != nil {
		return false
	}
	for path, want := range f {
		if !hasValue(object, path, want) {
			return false
		}
	}
	return true
}

func hasValue(value any, path, want string) bool {
	for key := range strings.SplitSeq(path, ".") {
		object, _ := value.(map[string]any)
		value = object[key]
	}
	switch value := value.(type) {
	case string:
		return value == want
	case json.Number:
		return value.String() == want
	case bool:
		return strconv.FormatBool(value) == want
	}
	return false
}

// filterBatch is how many rows are read at a time to be filtered in memory.
const filterBatch = 1000

// A filteredList is a list of devices or types, of which SQL finds the candidates and a MetadataFilter chooses.
type filteredList[T any] struct {
	filter   MetadataFilter
	metadata func(T) string
	// read returns up to limit candidates that follow after in the list's order.
	read func(ctx context.Context, after T, limit int) ([]T, error)
}

// each calls found with the matches that follow after, until it returns false.
func (l filteredList[T]) each(ctx context.Context, after T, found func(T) bool) error {
	for {
		batch, err := l.read(ctx, after, filterBatch)
		if err != nil {
			return err
		}
		for _, x := range batch {
			if l.filter.matches(l.metadata(x)) && !found(x) {
				return nil
			}
		}
		if len(batch) < filterBatch {
			return nil
		}
		after = batch[len(batch)-1]
	}
}

// first returns up to limit matches that follow after.
func (l filteredList[T]) first(ctx context.Context, after T, limit int) ([]T, error) {
	if len(l.filter) == 0 {
		return l.read(ctx, after, limit)
	}
	var all []T
	err := l.each(ctx, after, func(x T) bool {
		all = append(all, x)
		return len(all) < limit
	})
	return all, err
}

func (l filteredList[T]) count(ctx context.Context) (int64, error) {
	var start T
	var n int64
	err := l.each(ctx, start, func(T) bool {
		n++
		return true
	})
	return n, err
}
