package console

import (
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
