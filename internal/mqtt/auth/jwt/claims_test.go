package jwt

import (
	"encoding/base64"
	"slices"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
)

func FuzzPublishedKeys(f *testing.F) {
	const key = `{"kty":"OKP","crv":"Ed25519","kid":"k","x":"11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo"}`
	f.Add([]byte(`{"keys":[` + key + `,` + key + `,{"kty":"oct","k":"YQ"}]}`))
	f.Fuzz(func(t *testing.T, document []byte) {
		keys, err := ParsePublishedKeys(document)
		if err != nil {
			return
		}
		stored, err := keys.Document()
		require.OK(t, err)
		again, err := ParseKeys(stored)
		if err != nil || !slices.Equal(again.Fingerprints(), keys.Fingerprints()) {
			t.Fatalf("the stored set reads differently: %v", err)
		}
	})
}

func TestClaimPaths(t *testing.T) {
	encode := func(text string) string { return base64.RawURLEncoding.EncodeToString([]byte(text)) }
	claims := Peek(encode(`{"alg":"ES256"}`) + "." +
		encode(`{"a.b":"flat","a":{"b":"nested","c":{"d":"deep"}},"https://x.example/m":{"id":"named"},"n":1}`) + ".")
	for path, want := range map[string]string{"a.b": "flat", "a.c.d": "deep", "https://x.example/m.id": "named", "a": "", "n": "", "n.x": "", ".": "", "": ""} {
		if got := claims.Text(path); got != want {
			t.Errorf("%q is %q, want %q", path, got, want)
		}
	}
	for _, password := range []string{"", "..", "a.b.c", encode(`{}`) + "." + encode(`{}`) + ".x"} {
		if Peek(password) != nil {
			t.Errorf("%q is taken for a token", password)
		}
	}
}
