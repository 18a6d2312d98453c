//go:build pkcs11 && cgo

package token_test

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/pki/ca"
	"github.com/keepmq/keepmq/internal/pki/ca/catest"
	"github.com/keepmq/keepmq/internal/pki/ca/token"
	"github.com/keepmq/keepmq/internal/pki/ca/token/tokentest"
	"github.com/keepmq/keepmq/internal/storage/keyring"
	"github.com/keepmq/keepmq/internal/storage/store/sqlite"
)

func open(t *testing.T, change ...func(*token.Config)) *token.Token {
	t.Helper()
	c := token.Config{Module: tokentest.Module, Label: tokentest.Label, PIN: secret.New(tokentest.PIN)}
	for _, f := range change {
		f(&c)
	}
	place, err := token.New(c)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = place.Close() })
	return place
}

func newKey(t *testing.T) *ecdsa.PrivateKey {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	return key
}

func TestTokenKeys(t *testing.T) {
	tokentest.New(t)
	catest.Keys(t, func(t *testing.T) ca.Keys { return open(t) })
}

func TestTokenDestroys(t *testing.T) {
	tokentest.New(t)
	place := open(t)
	const serial = "40000000000000000000000000000001"
	key, where, err := place.Make(t.Context(), serial)
	if err != nil {
		t.Fatal(err)
	}
	catest.Signs(t, "before", key)
	for range 2 { // the second changes nothing
		if err := place.Destroy(t.Context(), serial, where); err != nil {
			t.Fatalf("destroy: %v", err)
		}
	}
	catest.Refuses(t, "after it was destroyed", place, serial, where, key.Public())
	if _, err := key.Sign(rand.Reader, make([]byte, 32), crypto.SHA256); err == nil {
		t.Error("a key that was destroyed signs")
	}
}

// TestTokenContract runs the contract of the issuer with its keys in the token.
func TestTokenContract(t *testing.T) {
	tokentest.New(t)
	catest.Test(t, func(t *testing.T) catest.Authority { return authority(t, t.TempDir(), open(t)) })
}

func authority(t *testing.T, dir string, places ...ca.Keys) *ca.CA {
	t.Helper()
	_, err := os.Stat(filepath.Join(dir, "keepmq.db"))
	first := err != nil
	db, err := sqlite.Open(t.Context(), filepath.Join(dir, "keepmq.db"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = db.Close() })
	ring, err := keyring.Open(t.Context(), dir, db)
	if err != nil {
		t.Fatal(err)
	}
	if first {
		catest.MakeOrgs(t, db, ring)
	}
	c, err := ca.Open(t.Context(), db, ring, places...)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// TestTokenGone takes the token away from a running authority, starts another one
// without it, and puts it back.
func TestTokenGone(t *testing.T) {
	hsm, data := tokentest.New(t), t.TempDir()
	c := authority(t, data, open(t))
	r := ca.Request{Principal: auth.Principal{Org: "abc123", Kind: auth.Device, ID: "sensor:1"}, CSR: catest.Request(t, newKey(t))}
	chain, err := c.Issue(t.Context(), r)
	if err != nil {
		t.Fatal(err)
	}
	hsm.TakeAway(t)
	second := authority(t, data, open(t))
	for name, c := range map[string]*ca.CA{"running": c, "started without": second} {
		if _, err := c.Issue(t.Context(), r); errs.CodeOf(err) != errs.Unavailable || !strings.Contains(errs.Message(err), "token") {
			t.Errorf("%s: issue: %v, want a reason", name, err)
		}
		if revoked, err := c.Revoked(t.Context(), chain[0].SerialNumber); err != nil || revoked {
			t.Errorf("%s: Revoked = %v, %v", name, revoked, err)
		}
	}
	hsm.PutBack(t)
	for name, c := range map[string]*ca.CA{"running": c, "started without": second} {
		if _, err := c.Issue(t.Context(), r); err != nil {
			t.Errorf("%s: issue when the token is back: %v", name, err)
		}
	}
}

// TestTokenWrongPIN: a wrong PIN is tried once, because a few of them lock a token.
func TestTokenWrongPIN(t *testing.T) {
	tokentest.New(t)
	place := open(t, func(c *token.Config) { c.PIN = secret.New("00000000") })
	for range 2 {
		err := place.Check(t.Context())
		if errs.CodeOf(err) != errs.Unavailable || !strings.Contains(errs.Message(err), "PIN") || strings.Contains(err.Error(), "00000000") {
			t.Errorf("check: %v", err)
		}
	}
	if err := open(t).Check(t.Context()); err != nil {
		t.Errorf("the right PIN after it: %v", err)
	}
}

func TestTokenRefusals(t *testing.T) {
	tokentest.New(t)
	for want, change := range map[string]func(*token.Config){
		"cannot be loaded":              func(c *token.Config) { c.Module = "/nowhere.so" },
		"cannot find the PKCS#11 token": func(c *token.Config) { c.Label = "another" },
	} {
		_, _, err := open(t, change).Make(t.Context(), "40000000000000000000000000000001")
		if errs.CodeOf(err) != errs.Unavailable || !strings.Contains(errs.Message(err), want) {
			t.Errorf("%v; want %q", err, want)
		}
	}
}

// TestTokenShared signs from more goroutines than there are sessions.
func TestTokenShared(t *testing.T) {
	tokentest.New(t)
	key, _, err := open(t).Make(t.Context(), "40000000000000000000000000000001")
	if err != nil {
		t.Fatal(err)
	}
	var wg sync.WaitGroup
	for range 40 {
		wg.Go(func() {
			digest := sha256.Sum256(nil)
			if _, err := key.Sign(rand.Reader, digest[:], crypto.SHA256); err != nil {
				t.Error(err)
			}
		})
	}
	wg.Wait()
}
