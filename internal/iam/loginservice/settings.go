package loginservice

import (
	"cmp"
	"crypto/x509"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/textfile"
	"github.com/keepmq/keepmq/internal/iam/loginservice/httpauth"
)

// maxCA bounds Settings.CA, in bytes.
const maxCA = 16000

// Settings are the owner's configuration of a login service. They are stored sealed.
type Settings struct {
	httpauth.Spec
	CA    string `json:"ca,omitempty"`    // in PEM; "": the system's authorities
	Adopt bool   `json:"adopt,omitempty"` // accepted clients become MQTT users
}

// A Change sets the fields that are not nil.
type Change struct {
	URL, Format, Method, Body, Headers, CA, Refusals *string
	Form, Adopt, Disabled                            *bool
}

func set[T any](field, to *T) {
	if to != nil {
		*field = *to
	}
}

// applyTo returns the changed settings, which are not checked yet.
func (c Change) applyTo(before Settings) (Settings, error) {
	s := before
	set(&s.URL, c.URL)
	set(&s.Format, c.Format)
	set(&s.Method, c.Method)
	set(&s.Form, c.Form)
	set(&s.Body, c.Body)
	set(&s.Headers, c.Headers)
	set(&s.CA, c.CA)
	set(&s.Refusals, c.Refusals)
	set(&s.Adopt, c.Adopt)
	s.Method = cmp.Or(s.Method, http.MethodPost)
	s.CA = string(textfile.PEM([]byte(s.CA)))

	// Otherwise whoever may change a service could have its key sent to a server of their own.
	if s.URL == before.URL && slices.Equal(strings.Fields(s.CA), strings.Fields(before.CA)) {
		return s, nil
	}
	const again = "%s must be given again: what is stored is only for the URL and the CA that it was given for"
	if c.Headers == nil && s.Headers != "" {
		return s, errs.E(errs.Invalid, again, "headers")
	}
	if c.Body == nil && s.Body != "" {
		return s, errs.E(errs.Invalid, again, "body")
	}
	return s, nil
}

// roots returns the authorities in CA, or nil if it is empty.
func (s Settings) roots() (*x509.CertPool, error) {
	if s.CA == "" {
		return nil, nil
	}
	pool := x509.NewCertPool()
	if len(s.CA) > maxCA || strings.Contains(s.CA, "PRIVATE KEY") || !pool.AppendCertsFromPEM([]byte(s.CA)) {
		return nil, errs.E(errs.Invalid, "ca must be certificates in PEM of at most %d bytes, without a private key", maxCA)
	}
	return pool, nil
}

// shownURL returns the URL without its path and query, where many services have their key.
func (s Settings) shownURL() string {
	u, err := url.Parse(s.URL)
	if err != nil {
		return ""
	}
	if len(u.Path) > 1 || u.RawQuery != "" {
		return "https://" + u.Host + "/…"
	}
	return s.URL
}
