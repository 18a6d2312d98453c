package ca_test

import (
	"context"
	"crypto"
	"errors"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/pki/ca"
	"github.com/keepmq/keepmq/internal/pki/ca/catest"
	"github.com/keepmq/keepmq/internal/storage/store/dbtest"
)

func TestSealedKeys(t *testing.T) {
	_, ring := openDB(t, t.TempDir())
	catest.Keys(t, func(*testing.T) ca.Keys { return ca.Sealed(ring) })
}

// elsewhere is a place beside the database: real keys under names of its own, and
// it counts those that are there.
type elsewhere struct {
	ca.Keys
	there atomic.Int64
	away  atomic.Bool
}

const mark = "elsewhere:"

func (e *elsewhere) Make(ctx context.Context, serial string) (crypto.Signer, []byte, error) {
	if e.away.Load() {
		return nil, nil, errors.New("away")
	}
	key, where, err := e.Keys.Make(ctx, serial)
	e.there.Add(1)
	return key, append([]byte(mark), where...), err
}

func (e *elsewhere) Find(ctx context.Context, serial string, where []byte, pub crypto.PublicKey) (crypto.Signer, error) {
	return e.Keys.Find(ctx, serial, where[len(mark):], pub)
}

func (e *elsewhere) Destroy(context.Context, string, []byte) error { e.there.Add(-1); return nil }

func (e *elsewhere) Holds(where []byte) bool { return strings.HasPrefix(string(where), mark) }

// TestKeysOfUndoneAuthorities: an authority that was not stored leaves no key.
func TestKeysOfUndoneAuthorities(t *testing.T) {
	db, ring := openDB(t, t.TempDir())
	place := &elsewhere{Keys: ca.Sealed(ring)}
	dbtest.Break(t, db, "AFTER INSERT ON ca_authority WHEN NEW.role = 'issuing'")
	if _, err := ca.Open(t.Context(), db, ring, place); err == nil || place.there.Load() != 0 {
		t.Fatalf("open: %v, and %d keys are left", err, place.there.Load())
	}
	dbtest.Mend(t, db)
	if _, err := ca.Open(t.Context(), db, ring, place); err != nil || place.there.Load() != 2 {
		t.Fatalf("open: %v, and %d keys are there; want 2", err, place.there.Load())
	}
}

// TestKeysInAnUnknownPlace: without the place of its keys an authority issues
// nothing, and everything else goes on.
func TestKeysInAnUnknownPlace(t *testing.T) {
	db, ring := openDB(t, t.TempDir())
	ca.CreateOrgs(t, db, ring, "abc123")
	first, err := ca.Open(t.Context(), db, ring, &elsewhere{Keys: ca.Sealed(ring)})
	if err != nil {
		t.Fatal(err)
	}
	r := ca.Request{Principal: auth.Principal{Org: "abc123", Kind: auth.Device, ID: "sensor:1"}, CSR: catest.Request(t, newKey(t))}
	chain, err := first.Issue(t.Context(), r)
	if err != nil {
		t.Fatal(err)
	}
	c, err := ca.Open(t.Context(), db, ring)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := c.Issue(t.Context(), r); errs.CodeOf(err) != errs.Unavailable || !strings.Contains(errs.Message(err), "not configured") {
		t.Errorf("issue: %v, want a reason", err)
	}
	cert := chain[0]
	if err := c.VerifyClient(t.Context(), chain[:1]); err != nil {
		t.Error(err)
	}
	if revoked, err := c.Revoked(t.Context(), cert.SerialNumber); err != nil || revoked {
		t.Errorf("Revoked = %v, %v", revoked, err)
	}
	if err := c.Revoke(t.Context(), cert.SerialNumber, 0); err != nil {
		t.Errorf("revoke: %v", err)
	}
}

// TestKeysOfDeletedOrg: with an organisation the key of its authority goes, also
// from a place beside the database.
func TestKeysOfDeletedOrg(t *testing.T) {
	db, ring := openDB(t, t.TempDir())
	ca.CreateOrgs(t, db, ring, "abc123")
	place := &elsewhere{Keys: ca.Sealed(ring)}
	c, err := ca.Open(t.Context(), db, ring, place)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := c.Issue(t.Context(), ca.Request{Principal: auth.Principal{Org: "abc123", Kind: auth.Device, ID: "sensor:1"}, CSR: catest.Request(t, newKey(t))}); err != nil {
		t.Fatal(err)
	}
	before := place.there.Load()
	forget, err := c.Forget(t.Context(), "abc123")
	if err != nil {
		t.Fatal(err)
	}
	forget()
	if n := place.there.Load(); n != before-1 {
		t.Errorf("%d keys of %d are left, want one less", n, before)
	}
	if _, err := c.Forget(t.Context(), "nobody"); errs.CodeOf(err) != errs.NotFound {
		t.Errorf("an organisation that is not there: %v", err)
	}
}
