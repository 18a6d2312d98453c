package console

import (
	"context"
	"encoding/base64"
	"io"
	"net/http"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/branding"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

const brandPath = "/settings/brand"

// brandStyle answers with the style sheet of an organisation's logo and colour.
func (s *server) brandStyle(w http.ResponseWriter, r *http.Request, actor iam.Actor, org records.Org) error {
	guestBrand, err := s.guestBrandOf(r.Context(), org.ID)
	if err != nil {
		return err
	}
	guestBrand.remember(w)
	return s.writeBrand(w, r, org.ID)
}

func (s *server) writeBrand(w http.ResponseWriter, r *http.Request, org auth.OrgID) error {
	brand, err := s.Brands.Of(r.Context(), org)
	if err != nil {
		return err
	}
	w.Header().Set("Content-Type", "text/css; charset=utf-8")
	w.Header().Set("Cache-Control", "private, max-age=86400") // its address changes with it
	_, _ = io.WriteString(w, brand.StyleSheet())              // fails only if the browser has gone
	return nil
}

// changeBrand sets an organisation's colour and logo, or goes back to KeepMQ's.
func (s *server) changeBrand(w http.ResponseWriter, r *http.Request, actor iam.Actor) error {
	if err := parseUpload(r, "the logo is larger than 128 KiB; scale it down to about 128 pixels"); err != nil {
		return err
	}
	f, err := s.ofOrg(r, actor)
	if err != nil {
		return err
	}
	err = s.setBrand(r, actor, f.Org.ID)
	if err == nil {
		return leadTo(w, r, "/settings", f.Org.ID, "saved")
	}
	var what said
	if err := what.refused(err); err != nil {
		return err
	}
	return s.showSettings(w, r, actor, what, "")
}

func (s *server) setBrand(r *http.Request, actor iam.Actor, org auth.OrgID) error {
	change := branding.Change{Colour: new(""), Logo: new([]byte)}
	if r.PostFormValue("do") != "reset" {
		logo, err := uploaded(r, "logo")
		if err != nil {
			return err
		}
		change = branding.Change{Colour: new(posted(r, "colour"))}
		if logo != nil {
			change.Logo = &logo
		}
	}
	_, err := s.Brands.Set(r.Context(), actor, org, change)
	return err
}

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
