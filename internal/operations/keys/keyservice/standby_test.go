package keyservice

import (
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/operations/keys/keyservice/vaulttest"
	"github.com/keepmq/keepmq/internal/storage/keyring"
)

// checkStandby puts a node before v that redirects every request, as a standby does that cannot forward it.
func checkStandby(t *testing.T, v *vaulttest.Vault, p keyring.Protection) {
	standby, ca := serveTLS(t, func(w http.ResponseWriter, r *http.Request) {
		http.Redirect(w, r, v.URL+r.URL.Path, http.StatusTemporaryRedirect)
	})
	p.Address = standby
	t.Setenv("VAULT_ADDR", standby)
	t.Setenv("VAULT_CACERT", ca)
	f := newFolder(t)
	expectError(t, f.protect(p), "certificate") // of the active node

	first, err := os.ReadFile(ca)
	require.OK(t, err)
	second, err := os.ReadFile(v.CAFile)
	require.OK(t, err)
	require.OK(t, os.WriteFile(ca, append(first, second...), 0o600))
	f.checkContract(p)
}

func checkWarnings(t *testing.T, v *vaulttest.Vault, f folder) {
	defer v.NewToken(vaulttest.Policy)
	for want, settings := range map[string]vaulttest.Object{
		"":                     {"period": "768h"},
		"at the latest":        {"period": "768h", "explicit_max_ttl": "20m"},
		"has a fixed end: 20":  {"ttl": "20m", "renewable": false},
		"not periodic":         {"ttl": "20m"},
		"its uses":             {"period": "768h", "num_uses": 100},
		"between two renewals": {"period": "2m"},
		"does not describe":    {"period": "768h", "no_default_policy": true},
	} {
		settings["policies"] = []string{"server"}
		made, _ := v.Post("auth/token/create", settings)["auth"].(vaulttest.Object)
		token, _ := made["client_token"].(string)
		require.OK(t, os.WriteFile(v.TokenFile, []byte(token), 0o600))
		c, err := f.Check(t.Context())
		require.OK(t, err)
		if c.Problem != "" || !strings.Contains(c.Warning, want) || want == "" && c.Warning != "" || strings.Contains(c.Warning, token) {
			t.Errorf("%v: got %+v, want %q", settings, c, want)
		}
	}
}

func TestVaultRedirectsThatAreRefused(t *testing.T) {
	plain := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { t.Error("the token was sent without TLS") }))
	defer plain.Close()
	t.Setenv("VAULT_TOKEN", "token")
	for want, target := range map[string]string{"without TLS": plain.URL, "keep redirecting": ""} {
		standby, ca := serveTLS(t, func(w http.ResponseWriter, r *http.Request) {
			http.Redirect(w, r, target+r.URL.Path, http.StatusTemporaryRedirect)
		})
		t.Setenv("VAULT_ADDR", standby)
		t.Setenv("VAULT_CACERT", ca)
		_, err := services.Unwrap(t.Context(), keyring.Protection{Kind: keyring.Vault, Mount: "transit", Name: "keepmq"}, []byte("x"))
		expectError(t, err, want)
	}
}
