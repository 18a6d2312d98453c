package oidc

import (
	"net/url"
	"testing"

	"golang.org/x/oauth2"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/iam/oidc/oidctest"
)

func TestOfflineAccessIsAskedWhereItIsOffered(t *testing.T) {
	t.Parallel()
	offline := []string{"openid", "offline_access"}
	for name, x := range map[string]struct {
		says          map[string]any
		scope, prompt string
	}{
		"nothing said":    {nil, "openid profile", ""},
		"not offered":     {map[string]any{"scopes_supported": []string{"openid"}, "grant_types_supported": []string{"refresh_token"}}, "openid profile", ""},
		"offered":         {map[string]any{"scopes_supported": offline}, "openid profile offline_access", "consent"},
		"only the grant":  {map[string]any{"grant_types_supported": []string{"refresh_token"}}, "openid profile offline_access", "consent"},
		"Microsoft Entra": {map[string]any{"scopes_supported": offline, "cloud_instance_name": "microsoftonline.com"}, "openid profile offline_access", ""},
	} {
		p := oidctest.New(t)
		p.Set(nil, nil, x.says, nil, nil)
		to, _, err := New(p.Client()).Begin(t.Context(), provider(p))
		require.OK(t, err)
		if q := require.Value(url.Parse(to)).Query(); q.Get("scope") != x.scope || q.Get("prompt") != x.prompt {
			t.Errorf("%s: %v", name, q)
		}
	}
}

// Without offline access, Keycloak's refresh tokens end after half an hour.
func TestShortLivedRefreshTokenIsNotKept(t *testing.T) {
	t.Parallel()
	for seconds, want := range map[float64]string{0: "r", 1800: "", 30 * 86400: "r"} {
		token := (&oauth2.Token{RefreshToken: "r"}).WithExtra(map[string]any{"refresh_expires_in": seconds})
		if got := lastingToken(token).Reveal(); got != want {
			t.Errorf("for %v seconds: %q", seconds, got)
		}
	}
}
