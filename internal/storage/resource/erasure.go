package resource

import (
	"context"

	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// Tables lists the SQL tables of a resource by what their rows are deleted with. Only the
// package that declares a table may query it.
type Tables struct {
	Device string // these cascade from a device, and so from its organisation
	Org    string // from an organisation
	Person string // from a person, and from no organisation
	Server string // these have no column org

	// These two have a column org, but no foreign key, because some of their rows are the server's.
	Swept string // the deletion of an organisation has a statement for them
	Kept  string // they outlive it

	// Large has those of Org and Swept that grow with the fleet, each with the columns of its key besides org.
	// They are emptied in batches before a large organisation is deleted.
	Large map[string]string
}

// DeviceRows describes how the erasure of a device treats a table that does not cascade from the device.
type DeviceRows struct {
	Table string
	// Erase must spare the rows of a later device with the same id.
	Erase func(context.Context, *store.Tx, ErasedDevice) error
	// Note is for a table without Erase. It says how else the rows are removed, or which data remains.
	Note string
}

// An ErasedDevice is a deleted device whose remains are to be erased.
type ErasedDevice struct {
	Org      auth.OrgID
	Type, ID string
	Until    int64 // when another device took its id, in Unix microseconds; math.MaxInt64 if none has
}

// Name returns TYPE:ID.
func (d ErasedDevice) Name() string { return d.Type + ":" + d.ID }

// PersonRows are the rows of one table that refer to a person by id.
type PersonRows struct {
	Table string
	// Where is the condition that selects them. $1 is the id.
	Where string
	// Export is the columns in the person's own export: never a secret, or the data of an
	// organisation or of somebody else.
	Export string
	// Erase is the statement before WHERE. Without it, the rows are deleted with the person's row, or
	// stay with the id as a pseudonym.
	Erase string
}

// ActorIs returns the condition that a column names the person as an actor, in any of the stored forms.
func ActorIs(column string) string {
	return column + ` IN ($1, 'person:' || $1, 'person::' || $1, 'person:' || org || ':' || $1)`
}
