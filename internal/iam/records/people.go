package records

import (
	"context"
	"database/sql"
	"errors"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/storage/sealed"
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
const PersonColumns = `id, name, COALESCE(NULLIF(sealed_email, ''), email), confirmed, password <> '', admin, disabled, created_at`

// ScanRow reads the value from a database row.
func (p *Person) ScanRow(row store.Scanner) error {
	return row.Scan(&p.ID, sealed.PersonName.Into(&p.Name, &p.ID), sealed.PersonEmail.Into(&p.Email, &p.ID),
		&p.Confirmed, &p.Password, &p.Admin, &p.Disabled, store.UnixTime(&p.Created))
}

// NoPerson returns the error for an unknown person.
func NoPerson(id string) error { return errs.E(errs.NotFound, "person %q not found", id) }

// ReadPerson reads one person from the store.
func ReadPerson(ctx context.Context, tx *store.Tx, id string) (Person, error) {
	const q = `SELECT ` + PersonColumns + ` FROM person WHERE id = $1`
	return iam.One[Person](sealed.QueryRow(ctx, tx, q, id), NoPerson(id))
}

// HasFactor reports whether a person has a second factor that counts.
func HasFactor(ctx context.Context, tx *store.Tx, person string) (bool, error) {
	const q = `SELECT (SELECT COUNT(*) FROM person_totp WHERE person = $1 AND confirmed) + (SELECT COUNT(*) FROM person_passkey WHERE person = $1)`
	n, err := store.Value[int](ctx, tx, q, person)
	return n > 0, errs.While("look for second factor", err)
}

// InsertPerson stores a new person, who has no e-mail address yet.
func InsertPerson(ctx context.Context, tx *store.Tx, p Person) error {
	const q = `INSERT INTO person (id, name, admin, created_at) VALUES ($1, $2, $3, $4)`
	return errs.While("insert person", sealed.Exec(ctx, tx, q, p.ID, sealed.PersonName.Arg(p.Name, p.ID), p.Admin, p.Created.UnixMicro()))
}

// PersonByEmail returns the person with an address, which is in lower case. It reports whether there is one.
func PersonByEmail(ctx context.Context, tx *store.Tx, email string) (p Person, found bool, err error) {
	const q = `SELECT ` + PersonColumns + ` FROM person WHERE email IN ($1, $2) AND email <> ''`
	err = p.ScanRow(sealed.QueryRow(ctx, tx, q, sealed.PersonEmail.Hash(tx, email), email))
	if errors.Is(err, sql.ErrNoRows) {
		return Person{}, false, nil
	}
	return p, err == nil, errs.While("look for address", err)
}

// SetEmail stores a person's address, or with "" that they have none.
func SetEmail(ctx context.Context, tx *store.Tx, person, email string, confirmed bool) error {
	const q = `UPDATE person SET email = $2, sealed_email = $3, confirmed = $4,
		pending_hash = CASE WHEN $2 = '' THEN pending_hash ELSE '' END WHERE id = $1`
	err := sealed.Exec(ctx, tx, q, person, sealed.PersonEmail.Hash(tx, email), sealed.PersonEmail.Arg(email, person), confirmed)
	return errs.While("set e-mail address", err)
}

// Pseudonym returns what stands for a person who was deleted. It uses the end of the id, since
// ids start with the time.
func Pseudonym(id string) string { return "deleted person " + id[max(0, len(id)-8):] }

// NameOrPseudonym returns a person's name, or their pseudonym if they were deleted.
func NameOrPseudonym(ctx context.Context, tx *store.Tx, id string) (string, error) {
	name, err := PersonName(ctx, tx, id)
	if errors.Is(err, sql.ErrNoRows) {
		return Pseudonym(id), nil
	}
	return name, err
}

// ReadOrgReset returns when a link from an organisation's administrator last set a person's password, or the zero time.
// That administrator may have used the link, so the account may not be in the person's hands alone.
func ReadOrgReset(ctx context.Context, tx *store.Tx, person string) (at time.Time, err error) {
	err = tx.QueryRowContext(ctx, `SELECT org_reset_at FROM person WHERE id = $1`, person).Scan(store.Time(&at))
	return at, errs.While("read last reset", err)
}
