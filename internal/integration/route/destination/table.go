package destination

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"strings"
	"time"
)

// A Table is a Destination that others can change while a route uses it, and that can report its contents.
type Table interface {
	Destination

	// Expect sets the parts that the route has used before. Open then fails with a *Change, and alters nothing, if one of them is gone.
	Expect(Expectation)

	// Usage returns the parts that the open destination uses.
	Usage() Usage

	// Find returns which of the messages with these IDs the open destination has. It need not look at rows
	// whose time is before since. It fails with ErrCannotFind if the table does not show that.
	Find(ctx context.Context, ids []string, since time.Time) (map[string]bool, error)
}

// ErrCannotFind is the error of Table.Find for a table without readable ids, or one that takes too long to search.
var ErrCannotFind = errors.New("the table cannot be searched for ids")

// Usage lists the parts of a Table that a route uses. It is stored.
type Usage struct {
	Object  string                `json:"object"`  // identifies the table also under another name
	Columns map[string]ColumnType `json:"columns"` // those that the route fills
	// Unstored are the columns that the route would fill too if the table had them.
	Unstored []string `json:"unstored,omitempty"`
}

// A ColumnType is the type of a column, in the destination's own terms.
type ColumnType struct {
	Name     string `json:"name"`
	Modifier int    `json:"modifier"` // such as a length or a precision
}

// An Expectation describes the parts of a Table that a route has used before.
type Expectation struct {
	Usage    *Usage   // nil: the route has never opened this table, and may create it
	Earlier  *Usage   // of the place that the route had before, which may be the same table under another name
	Position bool     // the destination has confirmed a commit
	Accepted []string // the Change.Parts whose loss the route's owner has accepted
}

// The parts of a Table that can be lost, besides its columns.
const (
	TablePart    = "table"
	PositionPart = "position"
)

// A Change is the error of a Table that is no longer as its route has used it. The route waits for its owner.
type Change struct {
	Parts   []string // TablePart, PositionPart, or names that only the Table knows
	Reasons []string // a clause for each
	NewName string   // of a table that was renamed or moved, as Options.Table takes it
	// Essential says that the route cannot go on without one of the parts.
	Essential bool
}

func (c *Change) Error() string { return strings.Join(c.Reasons, ", and ") }

// Place identifies the table, topic or bucket that a route writes to. It does not depend on how the route signs in.
func (c Config) Place() string {
	table := c.Options.Table
	if table == "" && c.Options.Layout == Readings {
		table = Readings
	}
	query := c.URL.Query()
	sum := sha256.Sum256(fmt.Appendf(nil, "%q", []string{c.URL.Host, c.URL.Path, query.Get("host"), query.Get("port"), table}))
	return fmt.Sprintf("%x", sum[:12])
}
