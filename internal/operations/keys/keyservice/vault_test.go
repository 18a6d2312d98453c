package keyservice

import (
	"net"
	"net/http"
	"os"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/base/testtier"
	"github.com/keepmq/keepmq/internal/operations/keys/keyservice/vaulttest"
	"github.com/keepmq/keepmq/internal/storage/keyring"
)

func TestVault(t *testing.T) {
	testtier.Mark(t, testtier.Slow)
	free, err := net.Listen("tcp", "127.0.0.1:0")
	require.OK(t, err)
	require.OK(t, free.Close())
	v := vaulttest.Start(t, free.Addr().String())
	for _, entry := range v.Env() {
		name, value, _ := strings.Cut(entry, "=")
		t.Setenv(name, value)
	}
	p := keyring.Protection{Kind: keyring.Vault, Address: v.URL, Mount: "transit", Name: vaulttest.Key}
	protected := func(t *testing.T) folder {
		f := newFolder(t)
		f.checkContract(p)
		return f
	}

	t.Run("a token that can only encrypt is refused before it locks anybody out", func(t *testing.T) {
		defer v.NewToken(vaulttest.Policy)
		encryptOnly, _, _ := strings.Cut(vaulttest.Policy, "\n")
		v.NewToken(encryptOnly)
		expectError(t, newFolder(t).protect(p), "may update transit/decrypt/keepmq")
	})
	t.Run("a misspelt name is refused", func(t *testing.T) {
		misspelt := p
		misspelt.Name = "keepmg"
		expectError(t, newFolder(t).protect(misspelt), "the key must exist")
	})
	t.Run("the token is renewed, and its file is read again", func(t *testing.T) {
		token := v.NewToken(vaulttest.Policy)
		f := protected(t)
		data, _ := v.Post("auth/token/lookup", vaulttest.Object{"token": token})["data"].(vaulttest.Object)
		if data["last_renewal_time"] == nil || strings.Contains(string(f.file()), token) {
			t.Errorf("the token was not renewed, or is in the data folder: %v", data)
		}
		v.Post("auth/token/revoke", vaulttest.Object{"token": token})
		f.waits("403")
		if c, _ := f.Check(t.Context()); c.Problem == "" || strings.Contains(c.Problem, token) {
			t.Errorf("with a revoked token: %+v", c)
		}
		require.OK(t, os.WriteFile(v.TokenFile, []byte("\ufeff"+v.NewToken(vaulttest.Policy)+"\r\n"), 0o600))
		require.OK(t, f.start())
	})
	t.Run("a rotation moves to the newest version of Vault's key", func(t *testing.T) {
		rotated, forgotten := protected(t), protected(t)
		v.Post("transit/keys/keepmq/rotate", nil)
		require.OK(t, rotated.protect(p))
		v.Post("transit/keys/keepmq/config", vaulttest.Object{"min_decryption_version": 2})
		require.OK(t, rotated.start())
		forgotten.waits("too old")
		require.OK(t, forgotten.protect(p))
		require.OK(t, forgotten.start())
	})
	t.Run("a standby node leads to the active one", func(t *testing.T) { checkStandby(t, v, p) })
	t.Run("a token with a fixed end gets a warning", func(t *testing.T) { checkWarnings(t, v, protected(t)) })
	t.Run("Vault may move", func(t *testing.T) {
		f := protected(t)
		t.Setenv("VAULT_ADDR", strings.Replace(v.URL, "127.0.0.1", "localhost", 1)+"/")
		require.OK(t, f.start())
	})
	t.Run("an unknown authority is refused", func(t *testing.T) {
		f := protected(t)
		t.Setenv("VAULT_CACERT", "")
		f.waits("certificate")
	})
	t.Run("a running server can leave a Vault that is gone", func(t *testing.T) {
		f := protected(t)
		v.Seal()
		f.waits("Vault is sealed")
		expectError(t, f.protect(p), "Vault is sealed")
		require.OK(t, f.protect(keyring.Protection{Kind: keyring.File}))
		require.OK(t, f.start())
	})
}

func TestVaultTokenGoesNowhereElse(t *testing.T) {
	var reached atomic.Bool
	other, ca := serveTLS(t, func(http.ResponseWriter, *http.Request) { reached.Store(true) })
	own, _ := serveTLS(t, func(w http.ResponseWriter, r *http.Request) { http.Redirect(w, r, other, http.StatusTemporaryRedirect) })
	t.Setenv("VAULT_CACERT", ca)
	t.Setenv("VAULT_TOKEN", "token")
	f := newFolder(t)
	at := func(address string) error {
		return f.protect(keyring.Protection{Kind: keyring.Vault, Address: address, Mount: "transit", Name: "keepmq"})
	}
	expectError(t, at(other), "VAULT_ADDR is not set")
	t.Setenv("VAULT_ADDR", own)
	expectError(t, at(other), "only to its VAULT_ADDR")
	expectError(t, at(own), "307")
	t.Setenv("VAULT_ADDR", strings.Replace(other, "https:", "http:", 1))
	_, err := services.Unwrap(t.Context(), keyring.Protection{Kind: keyring.Vault}, []byte("x"))
	expectError(t, err, "https://")
	if reached.Load() {
		t.Error("the other server got a request")
	}
}
