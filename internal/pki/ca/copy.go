package ca

import (
	"context"
	"crypto"
	"crypto/ecdsa"
	"crypto/rand"
	"crypto/x509"
	"database/sql"
	"errors"
	"fmt"
	"maps"
	"math/big"
	"net"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/storage/keyring"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// Another is an authority in another process, which signs for a copy.
type Another interface {
	// Issue is what Issuer says of it. When it returns, the copy has the
	// certificate too.
	Issue(ctx context.Context, r Request) ([]*x509.Certificate, error)

	// IssueServer returns a certificate for a server with these names and
	// addresses and the key of csr, and those between it and the root.
	IssueServer(ctx context.Context, csr *x509.CertificateRequest, hosts []string, ips []net.IP) ([]*x509.Certificate, error)

	// CRL and OCSP are what those of a CA are. They know every revocation that was
	// over in the copy before the call.
	CRL(ctx context.Context, issuer string) (CRL, error)
	OCSP(ctx context.Context, issuer string, request []byte) (Status, error)

	// Order is CA.Carry there, once. When it returns, the copy knows what was done.
	Order(ctx context.Context, o Order) (Fall, error)

	// Mark is what CA.Mark returns there.
	Mark() string

	// Checked returns when the copy was last known to be whole.
	Checked() time.Time
}

// copyAge is for how long a copy is believed that cannot be compared with the
// authority. Then nobody knows what is revoked, and no certificate is good.
const copyAge = time.Hour

// NewCopy returns a copy of another authority, which Apply fills and keeps up to
// date, and Refresh takes into use. It knows what the other one has issued and
// revoked, and revokes itself, also while that one is away. It has no key: from
// signs for it.
func NewCopy(db store.DB, ring *keyring.Ring, from Another) *CA {
	c := &CA{db: db, ring: ring, clock: time.Now, keys: []Keys{away{}}, from: from}
	c.stale.Store(true)
	return c
}

// believed refuses when the copy is too old to tell what is revoked.
func (c *CA) believed() error {
	if c.from == nil || c.clock().Sub(c.from.Checked()).Abs() < copyAge {
		return nil
	}
	return errs.E(errs.Unavailable, "the certificate authority has been unreachable since %s, so revocation cannot be checked", c.from.Checked().UTC().Format(time.DateTime))
}

// away is where the keys of a copy are: in another process.
type away struct{}

var errAway = errs.E(errs.Unavailable, "only the process of the certificate authority can do that")

func (away) Make(context.Context, string) (crypto.Signer, []byte, error) { return nil, nil, errAway }

func (away) Find(_ context.Context, _ string, _ []byte, pub crypto.PublicKey) (crypto.Signer, error) {
	return absent{pub}, nil
}

func (away) Destroy(context.Context, string, []byte) error { return errAway }

func (away) Holds([]byte) bool { return true }

// Apply brings changes of the authority into a copy, in the caller's transaction.
// Doing it twice changes nothing.
func (c *CA) Apply(ctx context.Context, tx *store.Tx, changes []Change) error {
	authorities, revoked, fallen := false, false, false
	for _, x := range changes {
		if err := apply(ctx, tx, x); err != nil {
			return fmt.Errorf("copy row of %s: %w", x.Table, err)
		}
		authorities = authorities || x.Table != "ca_certificate"
		if x.Row["revoked_at"].V != nil {
			profile := x.Row["profile"].V
			revoked, fallen = true, fallen || profile == roleIssuing || profile == profileOrg
		}
	}
	// What was revoked here stays revoked, whatever the authority knows.
	const again = `UPDATE ca_certificate SET revoked_at = $1, reason = (SELECT u.reason FROM ca_untold u WHERE u.serial = ca_certificate.serial)
		WHERE revoked_at IS NULL AND serial IN (SELECT serial FROM ca_untold)`
	if _, err := tx.ExecContext(ctx, again, c.clock().UnixMicro()); err != nil {
		return fmt.Errorf("keep revocations: %w", err)
	}
	if revoked {
		tx.OnCommit(func() { c.public.changes.Add(1) })
		tx.OnCommit(c.known.clear) // an authority may be among them
	}
	if fn := c.fallen.Load(); fallen && fn != nil {
		tx.OnCommit(*fn)
	}
	if authorities {
		tx.OnCommit(func() { c.stale.Store(true) })
	}
	return nil
}

// WhenFallen has fn called when a copy learns that an authority was revoked, whoever did
// it. fn must not wait.
func (c *CA) WhenFallen(fn func()) { c.fallen.Store(&fn) }

// Refresh takes authorities into use that Apply has brought.
func (c *CA) Refresh(ctx context.Context) error {
	if !c.stale.Swap(false) {
		return nil
	}
	if err := c.load(ctx); err != nil {
		c.stale.Store(true)
		return fmt.Errorf("copy of the certificate authority: %w", err)
	}
	return nil
}

// columnName is what the name of a column looks like. What the other process sends
// becomes part of a statement.
var columnName = regexp.MustCompile(`^[a-z][a-z_0-9]{0,40}$`)

func apply(ctx context.Context, tx *store.Tx, x Change) error {
	t, err := copiedTable(x.Table)
	if err != nil {
		return err
	}
	if x.Row == nil {
		return store.Exec(ctx, tx, fmt.Sprintf(`DELETE FROM %s WHERE %s = $1`, t.table, t.key), x.Key)
	}
	if x.Row[t.key].V != x.Key {
		return errors.New("the row has another name than its change")
	}
	if t.table == "ca_org_authority" { // the organisation may have been deleted here since
		n := 0
		if err := tx.QueryRowContext(ctx, `SELECT COUNT(*) FROM org WHERE id = $1`, x.Row["org"].V).Scan(&n); err != nil || n == 0 {
			return err
		}
	}
	var places, sets []string
	var values []any
	names := slices.Sorted(maps.Keys(x.Row))
	for i, name := range names {
		if !columnName.MatchString(name) {
			return fmt.Errorf("%q is not a column", name)
		}
		places = append(places, fmt.Sprintf("$%d", i+1))
		sets = append(sets, name+" = excluded."+name)
		values = append(values, x.Row[name].V)
	}
	q := fmt.Sprintf(`INSERT INTO %s (%s) VALUES (%s) ON CONFLICT (%s) DO UPDATE SET %s`,
		t.table, strings.Join(names, ", "), strings.Join(places, ", "), t.key, strings.Join(sets, ", "))
	return store.Exec(ctx, tx, q, values...)
}

// Untold returns up to limit certificates that were revoked in a copy, with the
// reason, and of which the authority was not told yet.
func (c *CA) Untold(ctx context.Context, limit int) (map[string]int, error) {
	list := map[string]int{}
	const q = `SELECT serial, reason FROM ca_untold ORDER BY serial LIMIT $1`
	err := store.Each(store.ForAll(ctx), c.db, func(rows *sql.Rows) error {
		var serial string
		var reason int
		if err := rows.Scan(&serial, &reason); err != nil {
			return err
		}
		list[serial] = reason
		return nil
	}, q, limit)
	if err != nil {
		return nil, fmt.Errorf("read revocations to tell: %w", err)
	}
	return list, nil
}

// Told notes that the authority knows of these revocations.
func (c *CA) Told(ctx context.Context, list map[string]int) error {
	err := c.db.Update(store.ForAll(ctx), func(tx *store.Tx) error {
		for serial := range list {
			if _, err := tx.ExecContext(ctx, `DELETE FROM ca_untold WHERE serial = $1`, serial); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return fmt.Errorf("note revocations as told: %w", err)
	}
	return nil
}

// RevokeSerial is Revoke for what Untold has returned. An organisation may have revoked
// its authority there, with all that it signed.
func (c *CA) RevokeSerial(ctx context.Context, serial string, reason int) error {
	n, ok := new(big.Int).SetString(serial, 16)
	if !ok {
		return errs.E(errs.Invalid, "serial number %q is not hexadecimal", serial)
	}
	defer c.known.clear()
	return c.revokeOne(ctx, n, reason, true)
}

// IssueServer is what Another says of it: the key stays with who asks.
func (c *CA) IssueServer(ctx context.Context, csr *x509.CertificateRequest, hosts []string, ips []net.IP) ([]*x509.Certificate, error) {
	hosts, ips, err := cleanNames(hosts, ips)
	if err != nil {
		return nil, err
	}
	return c.signServer(ctx, csr.PublicKey, hosts, ips, nil)
}

// askServer has another authority sign a certificate for a key of ours.
func (c *CA) askServer(ctx context.Context, key *ecdsa.PrivateKey, hosts []string, ips []net.IP) ([]*x509.Certificate, error) {
	der, err := x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{}, key)
	if err != nil {
		return nil, fmt.Errorf("make certificate request: %w", err)
	}
	csr, err := x509.ParseCertificateRequest(der)
	if err != nil {
		return nil, fmt.Errorf("read certificate request: %w", err)
	}
	chain, err := c.from.IssueServer(ctx, csr, hosts, ips)
	if err != nil {
		return nil, err
	}
	if !key.PublicKey.Equal(chain[0].PublicKey) {
		return nil, errors.New("the certificate authority has signed another key")
	}
	err = c.db.Update(store.ForAll(ctx), func(tx *store.Tx) error { return c.keepServer(ctx, tx, chain, key) })
	return chain, err
}
