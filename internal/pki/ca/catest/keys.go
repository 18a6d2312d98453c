package catest

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"encoding"
	"testing"

	"github.com/keepmq/keepmq/internal/pki/ca"
)

// Keys runs the contract of ca.Keys against the place that open returns; each
// call opens the same one again, as a new process would.
func Keys(t *testing.T, open func(t *testing.T) ca.Keys) {
	const serial, other = "40000000000000000000000000000001", "40000000000000000000000000000002"
	place := open(t)
	key, where, err := place.Make(t.Context(), serial)
	if err != nil {
		t.Fatalf("make: %v", err)
	}
	pub, ok := key.Public().(*ecdsa.PublicKey)
	if !ok || pub.Curve != elliptic.P256() {
		t.Fatalf("the public key is %T, want P-256", key.Public())
	}
	if !place.Holds(where) || place.Holds(nil) || place.Holds([]byte("elsewhere")) {
		t.Error("Holds knows another place than its own, or not its own")
	}
	Signs(t, "a new key", key)

	t.Run("NothingComesOut", func(t *testing.T) {
		if _, err := x509.MarshalPKCS8PrivateKey(key); err == nil {
			t.Error("the private key can be encoded")
		}
		if _, ok := key.(encoding.BinaryMarshaler); ok {
			t.Error("the key encodes itself")
		}
	})
	t.Run("Found", func(t *testing.T) {
		found, err := open(t).Find(t.Context(), serial, where, pub)
		if err != nil {
			t.Fatalf("find: %v", err)
		}
		if !pub.Equal(found.Public()) {
			t.Error("another key was found")
		}
		Signs(t, "a key that was found", found)
	})
	t.Run("NotForAnother", func(t *testing.T) {
		second, whereSecond, err := place.Make(t.Context(), other)
		if err != nil {
			t.Fatalf("make: %v", err)
		}
		Refuses(t, "with the public key of another", place, serial, where, second.Public())
		Refuses(t, "in the place of another", place, other, where, second.Public())
		Refuses(t, "in the place of another", place, serial, whereSecond, pub)
		Refuses(t, "damaged", place, serial, where[:len(where)-1], pub)
	})
}

// Signs fails the test if key does not sign.
func Signs(t testing.TB, what string, key crypto.Signer) {
	t.Helper()
	digest := sha256.Sum256([]byte(what))
	sig, err := key.Sign(rand.Reader, digest[:], crypto.SHA256)
	if err != nil {
		t.Fatalf("%s: sign: %v", what, err)
	}
	if !ecdsa.VerifyASN1(key.Public().(*ecdsa.PublicKey), digest[:], sig) {
		t.Errorf("%s: the signature is wrong", what)
	}
}

// Refuses fails the test if a key is found there that signs.
func Refuses(t testing.TB, why string, place ca.Keys, serial string, where []byte, pub crypto.PublicKey) {
	t.Helper()
	key, err := place.Find(t.Context(), serial, where, pub)
	if err != nil {
		return
	}
	digest := sha256.Sum256([]byte(why))
	if _, err := key.Sign(rand.Reader, digest[:], crypto.SHA256); err == nil {
		t.Errorf("%s: a key was found, and signs", why)
	}
}
