package records

import (
	"context"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// NamesAtOnce is how many names one statement takes. SQLite looks up the names of parameters in quadratic time.
const NamesAtOnce = 50

// A DeviceName names a device in its organisation.
type DeviceName struct{ Type, ID string }

// ScanRow reads the value from a database row.
func (d *DeviceName) ScanRow(row store.Scanner) error { return row.Scan(&d.Type, &d.ID) }

// String returns TYPE:ID.
func (d DeviceName) String() string { return d.Type + ":" + d.ID }

// NameList returns what follows "(type, id) IN" for at least one name, and adds its arguments to q.
func NameList(q *iam.Statement, names []DeviceName) string {
	values := make([]string, len(names))
	for i, name := range names {
		values[i] = "(" + q.Arg(name.Type) + ", " + q.Arg(name.ID) + ")"
	}
	return "(VALUES " + strings.Join(values, ", ") + ")"
}

// SplitName undoes DeviceName.String.
func SplitName(name string) DeviceName {
	typ, id, _ := strings.Cut(name, ":")
	return DeviceName{Type: typ, ID: id}
}

// SplitNames is SplitName for a list.
func SplitNames(names []string) []DeviceName {
	split := make([]DeviceName, len(names))
	for i, name := range names {
		split[i] = SplitName(name)
	}
	return split
}

// JoinNames returns TYPE:ID for each name.
func JoinNames(names []DeviceName) []string {
	joined := make([]string, len(names))
	for i, name := range names {
		joined[i] = name.String()
	}
	return joined
}

// ReadNames runs a query for the type and ID of devices.
func ReadNames(ctx context.Context, from store.Viewer, query string, args ...any) ([]DeviceName, error) {
	names, err := store.Collect(ctx, from, func(d *DeviceName) []any { return []any{&d.Type, &d.ID} }, query, args...)
	return names, errs.While("list devices", err)
}
