package jwt

import (
	"encoding/base64"
	"errors"
	"strings"
	"testing"
	"time"

	jose "github.com/go-jose/go-jose/v4"
)

func signing(t testing.TB, seeds ...byte) *Signing {
	t.Helper()
	all := make([][32]byte, len(seeds))
	for i, s := range seeds {
		all[i][0] = s
	}
	s, err := NewSigning(all)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func anAccess() Access {
	return Access{Issuer: "https://keepmq.example", Subject: "a-abc123-0123456789", Client: "a-abc123-0123456789", Org: "abc123", Scope: "device:read",
		ID: "x", Behind: "u:1", Issued: now.UTC().Truncate(time.Second), Expires: now.UTC().Truncate(time.Second).Add(time.Minute)}
}

func signed(t testing.TB, s *Signing, a Access) string {
	t.Helper()
	token, err := s.Sign(a)
	if err != nil {
		t.Fatal(err)
	}
	return token
}

func TestAccess(t *testing.T) {
	s := signing(t, 1, 2)
	want := anAccess()
	token := signed(t, s, want)
	if got, err := s.Check(token, now); err != nil || got != want {
		t.Fatalf("%+v, %v", got, err)
	}
	if !s.Ours(token) || signing(t, 3).Ours(token) || s.Ours("x") || s.Ours("") {
		t.Error("whose a token is")
	}
	// The next key signs, and this one still proves; then it is gone.
	if _, err := signing(t, 2, 1).Check(token, now); err != nil {
		t.Error(err)
	}
	if _, err := signing(t, 2, 3).Check(token, now); !errors.Is(err, ErrKey) {
		t.Error(err)
	}
	for name, tt := range map[string]struct {
		change func(*Access)
		want   error
	}{
		"expired":    {func(a *Access) { a.Expires = now.Truncate(time.Second) }, ErrExpired},
		"no end":     {func(a *Access) { a.Expires = time.Unix(0, 0) }, ErrExpired},
		"early":      {func(a *Access) { a.Issued = now.Add(2 * time.Minute) }, ErrEarly},
		"nobody's":   {func(a *Access) { a.Subject = "" }, ErrSubject},
		"nowhere":    {func(a *Access) { a.Org = "" }, ErrSubject},
		"no number":  {func(a *Access) { a.ID = "" }, ErrSubject},
		"on nothing": {func(a *Access) { a.Behind = "" }, ErrSubject},
	} {
		a := anAccess()
		tt.change(&a)
		if _, err := s.Check(signed(t, s, a), now); !errors.Is(err, tt.want) {
			t.Errorf("%s: %v", name, err)
		}
	}
	document, err := s.Document()
	if err != nil || strings.Contains(string(document), `"d"`) || strings.Count(string(document), `"kid"`) != 2 {
		t.Errorf("%s, %v", document, err)
	}
	if _, err := ParseKeys(document); err != nil {
		t.Error(err)
	}
	if _, err := NewSigning(nil); err == nil {
		t.Error("without a key there is nothing to sign with")
	}
}

// What the same key signed for something else is no access token, and neither is
// one whose signature needs no key.
func TestAccessIsOfItsType(t *testing.T) {
	s := signing(t, 1)
	key, err := signingKey([32]byte{1})
	if err != nil {
		t.Fatal(err)
	}
	token := signed(t, s, anAccess())
	payload, _ := base64.RawURLEncoding.DecodeString(strings.Split(token, ".")[1])
	for _, typ := range []jose.ContentType{"JWT", "", "at+JWT"} {
		other, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.ES256, Key: jose.JSONWebKey{Key: key, KeyID: s.keys.IDs()[0]}}, (&jose.SignerOptions{}).WithType(typ))
		if err != nil {
			t.Fatal(err)
		}
		jws, err := other.Sign(payload)
		if err != nil {
			t.Fatal(err)
		}
		text, _ := jws.CompactSerialize()
		if _, err := s.Check(text, now); !errors.Is(err, ErrClaims) {
			t.Errorf("%q: %v", typ, err)
		}
	}
	none := base64.RawURLEncoding.EncodeToString([]byte(`{"alg":"none","typ":"at+jwt","kid":"`+s.keys.IDs()[0]+`"}`)) + "." + strings.Split(token, ".")[1] + "."
	if _, err := s.Check(none, now); !errors.Is(err, ErrForm) {
		t.Error(err)
	}
}

// FuzzAccess checks that only what was signed is accepted.
func FuzzAccess(f *testing.F) {
	s := signing(f, 1)
	token := signed(f, s, anAccess())
	f.Add(token)
	f.Add(token[1:])
	f.Add("eyJhbGciOiJub25lIiwidHlwIjoiYXQrand0In0.e30.")
	signedPart := token[:strings.LastIndex(token, ".")]
	f.Fuzz(func(t *testing.T, token string) {
		s.Ours(token)
		if got, err := s.Check(token, now); err == nil && token[:strings.LastIndex(token, ".")] != signedPart {
			t.Fatalf("%q is accepted as %+v", token, got)
		}
	})
}
