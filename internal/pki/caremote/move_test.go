package caremote_test

import (
	"crypto/x509"
	"fmt"
	"net"
	"testing"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/pki/ca"
	"github.com/keepmq/keepmq/internal/pki/caremote"
	"github.com/keepmq/keepmq/internal/storage/audit"
	"github.com/keepmq/keepmq/internal/storage/store"
	"github.com/keepmq/keepmq/internal/storage/store/dbtest"
)

func (s side) place() ca.Place { return ca.Place{DB: s.db, Ring: s.ring} }

func newPlace(t *testing.T) side {
	t.Helper()
	dir := t.TempDir()
	db := dbtest.OpenSQLite(t, dir)
	return newSide(t, dir, db)
}

func hexOf(c *x509.Certificate) string { return fmt.Sprintf("%032x", c.SerialNumber) }

// The authority of a server becomes a process of its own: who has a certificate keeps
// it, who is revoked stays so, the same authorities sign, and the server has no key.
func TestMove(t *testing.T) {
	rest := newRest(t)
	own, err := ca.Open(t.Context(), rest.db, rest.ring)
	if err != nil {
		t.Fatal(err)
	}
	good, bad := issue(t, own, request(t)), issue(t, own, request(t))
	if err := own.Revoke(t.Context(), bad.SerialNumber, 1); err != nil {
		t.Fatal(err)
	}
	authorities, err := own.Authorities(t.Context(), good)
	if err != nil {
		t.Fatal(err)
	}
	issuer := authorities[0]
	numberOf := func(c *ca.CA) int64 {
		t.Helper()
		l, err := c.CRL(t.Context(), hexOf(issuer))
		if err != nil {
			t.Fatal(err)
		}
		list, err := x509.ParseRevocationList(l.Complete)
		if err != nil || len(list.RevokedCertificateEntries) != 1 {
			t.Fatalf("the list has %+v, %v", list, err)
		}
		return list.Number.Int64()
	}
	before := numberOf(own)

	// Interrupted before its end it has changed nothing here.
	for _, point := range []string{"AFTER UPDATE ON ca_org_authority", "AFTER INSERT ON ca_link"} {
		dbtest.Break(t, rest.db, point)
		if err := caremote.Move(t.Context(), rest.place(), newPlace(t).place(), "127.0.0.1:1"); err == nil {
			t.Errorf("%s: moved all the same", point)
		}
		dbtest.Mend(t, rest.db)
		if linked, err := caremote.Linked(t.Context(), rest.db); linked || err != nil {
			t.Errorf("%s: half of it is done, %v", point, err)
		}
		issue(t, own, request(t))
	}

	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	a, address := &authority{side: newPlace(t)}, ln.Addr().String()
	ln.Close() // where it will answer
	if err := caremote.Move(t.Context(), rest.place(), a.place(), address); err != nil {
		t.Fatal(err)
	}
	if err := caremote.Move(t.Context(), rest.place(), newPlace(t).place(), address); errs.CodeOf(err) != errs.Conflict {
		t.Errorf("moved twice: %v", err)
	}
	a.serve(t, address)
	l, c := rest.open(t)
	follow(t, l)
	for cert, want := range map[*x509.Certificate]bool{good: false, bad: true} {
		if revoked, err := c.Revoked(t.Context(), cert.SerialNumber); err != nil || revoked != want {
			t.Errorf("revoked %v, %v; want %v", revoked, err, want)
		}
	}
	if err := c.VerifyClient(t.Context(), []*x509.Certificate{good}); err != nil {
		t.Errorf("a certificate from before: %v", err)
	}
	chain, err := c.Issue(t.Context(), request(t))
	if err != nil || !chain[1].Equal(issuer) || string(c.RootPEM()) != string(own.RootPEM()) || c.Mark() != own.Mark() || a.ca.Mark() != own.Mark() {
		t.Errorf("other authorities sign now, %v", err)
	}
	if after := numberOf(c); after < before {
		t.Errorf("list %d comes after %d", after, before)
	}
	keys := 0
	err = rest.db.View(store.ForAll(t.Context()), func(tx *store.Tx) error {
		const q = `SELECT (SELECT COUNT(*) FROM ca_authority WHERE sealed_key <> $1) + (SELECT COUNT(*) FROM ca_org_authority WHERE sealed_key <> $1)`
		return tx.QueryRowContext(t.Context(), q, []byte("in another process")).Scan(&keys)
	})
	if err != nil || keys != 0 {
		t.Errorf("the server still has %d keys, %v", keys, err)
	}
}

// What the owner orders reaches an authority that is a process of its own, and the
// copy knows the result when the order returns.
func TestOrders(t *testing.T) {
	a, rest := pair(t)
	_, c := rest.open(t)
	by := audit.Event{Actor: auth.Principal{Kind: auth.Person, ID: "ann"}}
	told := 0
	c.WhenFallen(func() { told++ })
	old := issue(t, c, request(t))
	was := c.Chain()[0]
	f, err := c.RevokeAuthority(t.Context(), by, hexOf(was), 1)
	if err != nil || !f.Replaced || len(f.Orgs) != 1 || f.Orgs[0].Devices != 1 {
		t.Fatalf("revoke: %+v, %v", f, err)
	}
	if revoked, err := c.Revoked(t.Context(), old.SerialNumber); err != nil || !revoked || c.Chain()[0].Equal(was) || c.VerifyClient(t.Context(), []*x509.Certificate{old}) == nil {
		t.Errorf("a certificate below it is still good here, %v", err)
	}
	if told == 0 {
		t.Error("nobody is told that those below it are to be looked at again")
	}
	issue(t, c, request(t))
	if err := c.Rotate(t.Context(), by, true); err != nil || string(c.RootPEM()) != string(a.ca.RootPEM()) {
		t.Errorf("rotate: %v", err)
	}
	if err := c.Retire(t.Context(), by, "00"); errs.CodeOf(err) != errs.NotFound {
		t.Errorf("retire what is not there: %v", err)
	}
	// What an organisation revokes here with its authority reaches the other side, too.
	chain, err := c.Issue(t.Context(), request(t))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := c.RevokeScope(t.Context(), ca.Scope{Org: "abc123", Authority: ca.KeyIDOf(chain[1])}, 1); err != nil {
		t.Fatal(err)
	}
	if next, err := c.Issue(t.Context(), request(t)); err != nil || next[1].Equal(chain[1]) {
		t.Errorf("the revoked authority signs again, %v", err)
	}
	a.stop()
	if err := c.Rotate(t.Context(), by, false); errs.CodeOf(err) != errs.Unavailable {
		t.Errorf("without the authority: %v", err)
	}
}
