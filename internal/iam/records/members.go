package records

import (
	"context"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/sealed"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// A Member is a person in an organisation.
type Member struct {
	Org      auth.OrgID
	Person   string
	Name     string // the person's, who chose it
	Email    string // the person's, once they have read an e-mail there
	Role     string
	Limited  bool     // to the devices in Groups
	Groups   []string // resource groups; not in a list
	Teams    []string // of which it is; not in a list
	Disabled bool
	Expires  time.Time // zero: never
	Created  time.Time
	// SecondFactor says that the person has one. Whoever is Provided proves it to the
	// organisation's sign-in provider instead.
	SecondFactor bool
	Provided     bool // they come from such a provider

	InvitedEmail string `json:"-"` // of who was invited
	Mailed       bool   `json:"-"` // the invitation was sent there, and to be had nowhere else
	Provider     string `json:"-"` // the uid of the sign-in provider that it comes from; empty: it came by an invitation
}

// Principal returns who the member is when it connects to the organisation.
func (m Member) Principal() auth.Principal {
	return auth.Principal{Org: m.Org, Kind: auth.Person, ID: m.Person}
}

// MemberColumns lists the columns of one member, in the order ScanRow reads them.
const MemberColumns = `m.org, m.person, p.name, CASE WHEN p.confirmed THEN COALESCE(NULLIF(p.sealed_email, ''), p.email) ELSE '' END,
	m.role, m.limited, m.disabled, m.expires_at, m.created_at, m.provider,
	(EXISTS (SELECT 1 FROM person_totp f WHERE f.person = p.id AND f.confirmed) OR EXISTS (SELECT 1 FROM person_passkey k WHERE k.person = p.id))`

// ScanRow reads the value from a database row.
func (m *Member) ScanRow(row store.Scanner) error {
	err := row.Scan(&m.Org, &m.Person, sealed.PersonName.Into(&m.Name, &m.Person), sealed.PersonEmail.Into(&m.Email, &m.Person),
		&m.Role, &m.Limited, &m.Disabled, store.Time(&m.Expires), store.UnixTime(&m.Created), &m.Provider, &m.SecondFactor)
	m.Provided = m.Provider != ""
	return err
}

func noMember(person string) error {
	return errs.E(errs.NotFound, "member %q not found", iam.Clip(person))
}

// ReadMember reads one member from the store.
func ReadMember(ctx context.Context, tx *store.Tx, org auth.OrgID, person string) (Member, error) {
	const q = `SELECT ` + MemberColumns + ` FROM member m JOIN person p ON p.id = m.person WHERE m.org = $1 AND m.person = $2`
	m, err := iam.One[Member](sealed.QueryRow(ctx, tx, q, org, person), noMember(person))
	if err != nil {
		return m, err
	}
	return m.withGroupsAndTeams(ctx, tx)
}

// ReadMemberRights reads only what decides a member's rights, so it decrypts nothing.
// The member of a disabled person counts as disabled.
func ReadMemberRights(ctx context.Context, tx *store.Tx, org auth.OrgID, person string) (Member, error) {
	const q = `SELECT m.role, m.limited, m.disabled OR p.disabled, m.expires_at, m.provider
		FROM member m JOIN person p ON p.id = m.person WHERE m.org = $1 AND m.person = $2`
	m := Member{Org: org, Person: person}
	err := tx.QueryRowContext(ctx, q, org, person).Scan(&m.Role, &m.Limited, &m.Disabled, store.Time(&m.Expires), &m.Provider)
	if err != nil {
		return m, store.NoRow(err, noMember(person))
	}
	return m.withGroupsAndTeams(ctx, tx)
}

func (m Member) withGroupsAndTeams(ctx context.Context, tx *store.Tx) (_ Member, err error) {
	if m.Limited {
		m.Groups, err = readGroupsOf(ctx, tx, m.Principal())
		if err != nil {
			return m, err
		}
	}
	m.Teams, err = teamsOf(ctx, tx, m.Org, m.Person)
	return m, err
}

// Detail describes a member for the audit record.
func (m Member) Detail() map[string]any {
	d := map[string]any{"role": m.Role, "limited": m.Limited, "groups": strings.Join(m.Groups, " "), "disabled": m.Disabled, "teams": strings.Join(m.Teams, " ")}
	if !m.Expires.IsZero() {
		d["expires"] = m.Expires.UTC().Format(time.RFC3339)
	}
	return d
}
