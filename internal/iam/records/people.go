package records

import (
	"context"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// A Person signs in to the console and the API.
type Person struct {
	ID    string
	Name  string
	Email string // with which they sign in; may be empty
	// Confirmed says that they have read an e-mail there. An address that was not
	// confirmed gets nothing but the code for that.
	Confirmed bool
	Password  bool // they have one
	Admin     bool
	Disabled  bool
	Created   time.Time
}

// PersonColumns lists the columns of one person, in the order ScanRow reads them.
const PersonColumns = `id, name, email, confirmed, password <> '', admin, disabled, created_at`

// ScanRow reads the value from a database row.
func (p *Person) ScanRow(row iam.Scanner) error {
	var created int64
	err := row.Scan(&p.ID, &p.Name, &p.Email, &p.Confirmed, &p.Password, &p.Admin, &p.Disabled, &created)
	p.Created = iam.FromMicros(created)
	return err
}

// NoPerson returns the error for an unknown person.
func NoPerson(id string) error { return errs.E(errs.NotFound, "person %q not found", id) }

// ReadPerson reads one person from the store.
func ReadPerson(ctx context.Context, tx *store.Tx, id string) (Person, error) {
	const q = `SELECT ` + PersonColumns + ` FROM person WHERE id = $1`
	return iam.One[Person](tx.QueryRowContext(ctx, q, id), NoPerson(id))
}

// HasFactor reports whether a person has a second factor that counts.
func HasFactor(ctx context.Context, tx *store.Tx, person string) (bool, error) {
	var n int
	const q = `SELECT (SELECT COUNT(*) FROM person_totp WHERE person = $1 AND confirmed) + (SELECT COUNT(*) FROM person_passkey WHERE person = $1)`
	err := tx.QueryRowContext(ctx, q, person).Scan(&n)
	return n > 0, errs.While("look for second factor", err)
}
