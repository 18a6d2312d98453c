package console

import (
	"context"
	"encoding/base64"
	"net/http"

	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

const (
	lookCookie  = "__Host-keepmq-look"
	lookPurpose = "console look"
	lookSeconds = 365 * 24 * 60 * 60
)

// A look is an organisation's brand on the pages before signing in. The zero value is KeepMQ's own brand.
type look struct {
	Name, Digest string
	// Reference is the organisation's id, sealed. With a plain id, anybody could find out who is on this server.
	Reference string
}

// lookOf returns the brand that an organisation shows before signing in, if it has one. It checks no permission.
func (s *server) lookOf(ctx context.Context, org auth.OrgID) (look, error) {
	if org == "" || s.seal == nil {
		return look{}, nil
	}
	digest, err := s.Brands.Digest(ctx, org)
	if digest == "" {
		return look{}, err
	}
	name, err := s.Brands.Name(ctx, org)
	if err != nil {
		return look{}, err
	}
	sealed, err := s.seal.Seal(lookPurpose, []byte(org))
	return look{name, digest, base64.RawURLEncoding.EncodeToString(sealed)}, err
}

// remember makes this browser's sign-in page show the brand from now on.
func (l look) remember(w http.ResponseWriter) {
	if l.Reference == "" {
		return
	}
	http.SetCookie(w, &http.Cookie{
		Name: lookCookie, Value: l.Reference, Path: "/", MaxAge: lookSeconds, Secure: true, HttpOnly: true, SameSite: http.SameSiteLaxMode,
	})
}

// referencedOrg returns the organisation whose reference is in the address or in the cookie, or "".
func (s *server) referencedOrg(r *http.Request) auth.OrgID {
	reference := r.URL.Query().Get("for")
	if c, err := r.Cookie(lookCookie); reference == "" && err == nil {
		reference = c.Value
	}
	sealed, err := base64.RawURLEncoding.DecodeString(reference)
	if err != nil || len(sealed) == 0 || s.seal == nil {
		return ""
	}
	org, err := s.seal.Open(lookPurpose, sealed)
	if err != nil {
		return ""
	}
	return auth.OrgID(org)
}

// guestStyle is brandStyle for whoever has a reference.
func (s *server) guestStyle(w http.ResponseWriter, r *http.Request) error {
	org := s.referencedOrg(r)
	if org == "" {
		return s.notFound(w, r)
	}
	return s.writeBrand(w, r, org)
}
