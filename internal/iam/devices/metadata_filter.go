package devices

import (
	"context"
	"database/sql"
	"encoding/json"
	"slices"
	"strconv"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// A MetadataFilter chooses by the metadata that is shown. Its keys are paths, such as site.floor, and each must
// lead to its value: a text, or a number or a boolean as it is written.
type MetadataFilter map[string]string

// maxMetadataFilters bounds the work for one device.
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

func (f MetadataFilter) matches(metadata string) bool {
	if len(f) == 0 {
		return true
	}
	for _, want := range f { // this spares most of the decoding: without an escape sequence, the text contains each value literally
		if !strings.Contains(metadata, want) && !strings.Contains(metadata, `\`) {
			return false
		}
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

// filterBatch is how many rows one transaction reads, to filter them in memory.
const filterBatch = 1000

// A filteredList is a list of devices or types. SQL finds the candidates, and their details choose among them once they are decrypted.
// The name of a type is a DeviceName with only its ID.
type filteredList[T any] struct {
	from     store.Viewer
	info     records.DeviceInfo // each field that is not empty must be the same
	metadata MetadataFilter

	// candidates returns the statement for the type, id, info and metadata of up to limit rows that follow after in the list's order.
	candidates func(after records.DeviceName, limit int) (string, []any)
	// open decrypts the details of a candidate in place.
	open func(ctx context.Context, tx *store.Tx, name records.DeviceName, info, metadata *string) error
	read func(ctx context.Context, tx *store.Tx, name records.DeviceName) (T, error)
}

// next returns the matches among the next batch of candidates, and the name of its last one. That is the zero name at the end of the list.
func (l filteredList[T]) next(ctx context.Context, tx *store.Tx, after records.DeviceName) (matches []records.DeviceName, last records.DeviceName, err error) {
	fields, seen := l.info.Fields(), 0
	query, args := l.candidates(after, filterBatch)
	err = store.Each(ctx, tx, func(rows *sql.Rows) error {
		var info, metadata string
		if err := rows.Scan(&last.Type, &last.ID, &info, &metadata); err != nil {
			return err
		}
		seen++
		if err := l.open(ctx, tx, last, &info, &metadata); err != nil {
			return err
		}
		differs := slices.ContainsFunc(fields, func(field string) bool { return !strings.Contains(info, field) })
		if !differs && l.metadata.matches(metadata) {
			matches = append(matches, last)
		}
		return nil
	}, query, args...)
	if seen < filterBatch {
		last = records.DeviceName{}
	}
	return matches, last, errs.While("filter by details", err)
}

// first returns up to limit matches that follow after.
func (l filteredList[T]) first(ctx context.Context, after records.DeviceName, limit int) ([]T, error) {
	var all []T
	for {
		var last records.DeviceName
		found, err := store.Read(ctx, l.from, func(tx *store.Tx) (found []T, err error) {
			var matches []records.DeviceName
			matches, last, err = l.next(ctx, tx, after)
			if err != nil {
				return nil, err
			}
			for _, name := range matches[:min(len(matches), limit-len(all))] {
				x, err := l.read(ctx, tx, name)
				if err != nil {
					return nil, err
				}
				found = append(found, x)
			}
			return found, nil
		})
		if err != nil {
			return nil, err
		}
		all, after = append(all, found...), last
		if len(all) == limit || last.ID == "" {
			return all, nil
		}
	}
}

func (l filteredList[T]) count(ctx context.Context) (int64, error) {
	var n int64
	var after records.DeviceName
	for {
		var last records.DeviceName
		matches, err := store.Read(ctx, l.from, func(tx *store.Tx) (matches []records.DeviceName, err error) {
			matches, last, err = l.next(ctx, tx, after)
			return matches, err
		})
		if err != nil {
			return 0, err
		}
		n, after = n+int64(len(matches)), last
		if last.ID == "" {
			return n, nil
		}
	}
}
