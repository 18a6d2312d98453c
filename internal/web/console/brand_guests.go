package console

import (
	"context"
	"encoding/base64"
	"net/http"

	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

const (
	brandCookie        = "__Host-keepmq-look"
	brandPurpose       = "console look"
	brandCookieSeconds = 365 * 24 * 60 * 60
)

// A guestBrand is an organisation's brand on the pages before signing in. The zero value is KeepMQ's own brand.
type guestBrand struct {
	Name, Digest string
	// Reference is the organisation's id, sealed. With a plain id, anybody could find out who is on this server.
	Reference string
}

// guestBrandOf returns the brand that an organisation shows before signing in, if it has one. It checks no permission.
func (s *server) guestBrandOf(ctx context.Context, org auth.OrgID) (guestBrand, error) {
	if org == "" || s.seal == nil {
		return guestBrand{}, nil
	}
	digest, err := s.Brands.Digest(ctx, org)
	if digest == "" {
		return guestBrand{}, err
	}
	name, err := s.Brands.Name(ctx, org)
	if err != nil {
		return guestBrand{}, err
	}
	sealed, err := s.seal.Seal(brandPurpose, []byte(org))
	return guestBrand{name, digest, base64.RawURLEncoding.EncodeToString(sealed)}, err
}

// remember makes this browser's sign-in page show the brand from now on.
func (l guestBrand) remember(w http.ResponseWriter) {
	if l.Reference == "" {
		return
	}
	http.SetCookie(w, &http.Cookie{
		Name: brandCookie, Value: l.Reference, Path: "/", MaxAge: brandCookieSeconds, Secure: true, HttpOnly: true, SameSite: http.SameSiteLaxMode,
	})
}

// referencedOrg returns the organisation whose reference is in the address or in the cookie, or "".
func (s *server) referencedOrg(r *http.Request) auth.OrgID {
	reference := r.URL.Query().Get("for")
	if c, err := r.Cookie(brandCookie); reference == "" && err == nil {
		reference = c.Value
	}
	sealed, err := base64.RawURLEncoding.DecodeString(reference)
	if err != nil || len(sealed) == 0 || s.seal == nil {
		return ""
	}
	org, err := s.seal.Open(brandPurpose, sealed)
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
