package mosquitto

import (
	"cmp"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/pki/ca"
)

// maxAuthorities is how many an organisation may have. A file with more is a list of public CAs.
const maxAuthorities = 16

// An Authority is a CA whose client certificates a listener accepts.
type Authority struct {
	Certificate   *x509.Certificate
	Identity      ca.Identity
	RegisterUsers bool   // names that no file lists get the rules for every user
	CRL           []byte // the crlfile; empty: none
}

// A Listener is a port that clients connect to.
type Listener struct {
	Port             string
	Certificate, Key string // the server's files; empty without TLS
}

// tlsOptions are a listener's settings for its port and for certificates.
type tlsOptions struct {
	port, certificate, key  string
	caFile, caPath, crlFile string
	required                bool
	commonName, subject     bool
	at                      place // of the last of these lines
}

// option handles a line about TLS, and reports whether it is one.
func (t *tlsOptions) option(at place, key, value string) bool {
	texts := map[string]*string{"port": &t.port, "certfile": &t.certificate, "keyfile": &t.key, "cafile": &t.caFile, "capath": &t.caPath, "crlfile": &t.crlFile}
	flags := map[string]*bool{"require_certificate": &t.required, "use_identity_as_username": &t.commonName, "use_subject_as_username": &t.subject}
	switch {
	case texts[key] != nil:
		*texts[key] = value
	case flags[key] != nil:
		word, _ := cutWord(strings.ToLower(value))
		*flags[key] = word != "false" && word != "0"
	default:
		return false
	}
	t.at = at
	return true
}

// names reports whether certificates take the place of user names and passwords.
func (t tlsOptions) names() bool { return t.commonName || t.subject }

func (t tlsOptions) identity() ca.Identity {
	switch {
	case t.commonName:
		return ca.IdentityCommonName
	case t.subject:
		return ca.IdentitySubject
	}
	return ca.IdentityNone
}

// certificates adds the listeners and their authorities, after their users have been merged.
func (c *config) certificates(views []view) error {
	c.out.requireCertificates(views)
	for _, v := range views {
		if v.tls.port != "" || v.tls.certificate != "" {
			c.out.Listeners = append(c.out.Listeners, Listener{cmp.Or(v.tls.port, "1883"), v.tls.certificate, v.tls.key})
		}
		if !v.tls.required {
			continue
		}
		all, err := c.readAuthorities(v.tls)
		if err != nil {
			return fmt.Errorf("%s: %w", v.tls.at, err)
		}
		if !v.tls.names() && len(v.names) == 0 {
			c.out.leaveAt(v.tls.at, "clients with a certificate and no user name; to name them by their certificates, run: "+
				"keepmq authority set ID --identity common-name --register-users --most N")
		}
		register := v.tls.names() && c.out.takeUnlisted(v, views)
		for _, a := range all {
			a.RegisterUsers = register
			c.out.addAuthority(a, v.tls.at)
		}
	}
	return nil
}

// requireCertificates marks the users who could not connect from another machine without a certificate.
func (i *Import) requireCertificates(views []view) {
	withCertificate, remote, local := map[string]bool{}, map[string]bool{}, map[string]bool{}
	gated := map[string]bool{} // it needs its password too
	for _, v := range views {
		for _, u := range v.Users {
			switch {
			case v.tls.required:
				withCertificate[u.Name] = true
				gated[u.Name] = gated[u.Name] || !v.tls.names()
			case v.local:
				local[u.Name] = true
			default:
				remote[u.Name] = true
			}
		}
	}
	for n, u := range i.Users {
		required := withCertificate[u.Name] && !remote[u.Name] && (gated[u.Name] || !local[u.Name])
		i.Users[n].RequireCertificate = required
		if required && local[u.Name] {
			i.leave("user %q: signing in without a certificate on a local listener; allow that everywhere with: keepmq user set NAME --require-certificate=false", u.Name)
		}
	}
}

// takeUnlisted reports whether certificates that no file lists can get the rules for every
// user. They can if those rules are the ones that they have on the listener of v.
func (i *Import) takeUnlisted(v view, views []view) bool {
	allOpen := !slices.ContainsFunc(views, func(o view) bool { return !o.open && len(o.Users) > 0 })
	switch {
	case v.complete && v.open && allOpen && len(i.Rules) == 0:
		i.Rules = everything(false)
		i.Warnings = append(i.Warnings, "no ACL applies to client certificates, so each may use every topic, as in Mosquitto")
	case v.complete && len(i.Users) == 0 && len(i.Rules) == 0:
		i.Rules = v.Rules
	}
	want := v.Rules
	if v.open {
		want = everything(false)
	}
	there := map[string][]Rule{}
	for _, u := range v.Users {
		there[u.Name] = u.Rules
	}
	for _, u := range i.Users {
		if !v.open && !slices.Equal(i.Rights(u), slices.Concat(want, there[u.Name])) && len(u.Hash) > 0 {
			i.Warnings = append(i.Warnings, fmt.Sprintf("a certificate with the name %q gets the rights that this user has on another listener", u.Name))
		}
	}
	imported := map[string]bool{}
	for _, u := range i.Users {
		imported[u.Name] = true
	}
	// A user who was left out must not come back without its own rules.
	missing := slices.ContainsFunc(v.names, func(name string) bool { return !imported[name] })
	if v.complete && !missing && slices.Equal(i.Rules, want) {
		return true
	}
	i.leaveAt(v.tls.at, "certificates whose names no file lists: the rules for every user do not say what they may do; create their users with: keepmq user create")
	return false
}

func (i *Import) addAuthority(a Authority, at place) {
	n := slices.IndexFunc(i.Authorities, func(o Authority) bool { return o.Certificate.Equal(a.Certificate) })
	switch {
	case n < 0:
		i.Authorities = append(i.Authorities, a)
		return
	case i.Authorities[n].Identity != a.Identity:
		i.leaveAt(at, "identity %s for authority %q: another listener uses it with identity %s, and KeepMQ has one port",
			a.Identity, a.Certificate.Subject, i.Authorities[n].Identity)
	}
	if !slices.Equal(i.Authorities[n].CRL, a.CRL) {
		i.Authorities[n].CRL = slices.Concat(i.Authorities[n].CRL, []byte("\n"), a.CRL)
	}
}

// readAuthorities reads the cafile, capath and crlfile of a listener.
func (c *config) readAuthorities(t tlsOptions) ([]Authority, error) {
	certificates, err := c.readCAs(t)
	if err != nil {
		return nil, err
	}
	if len(certificates) == 0 || len(certificates) > maxAuthorities {
		c.out.leaveAt(t.at, "client certificates: cafile and capath must have 1 to %d CAs, and have %d; add yours with: keepmq authority create",
			maxAuthorities, len(certificates))
		return nil, nil
	}
	var crl []byte
	if t.crlFile != "" {
		crl, _, err = find(c.disk.ReadFile, c.main, t.crlFile)
		if err != nil {
			return nil, err
		}
	}
	var all []Authority
	for _, cert := range certificates {
		if t.crlFile != "" {
			if _, err := ca.RevokedIn(crl, cert); err != nil {
				c.out.leaveAt(t.at, "authority %q: crlfile: %s. If an intermediate CA signs your clients, add it to the cafile", cert.Subject, errs.Message(err))
				continue
			}
		}
		all = append(all, Authority{Certificate: cert, Identity: t.identity(), CRL: crl})
	}
	return all, nil
}

// readCAs returns the certificates of a listener's cafile and capath, each once.
func (c *config) readCAs(t tlsOptions) ([]*x509.Certificate, error) {
	var files []string
	if t.caFile != "" {
		files = append(files, t.caFile)
	}
	if t.caPath != "" {
		entries, dir, err := find(c.disk.ReadDir, c.main, t.caPath)
		if err != nil {
			return nil, err
		}
		for _, e := range entries {
			if isHashName(e.Name()) {
				files = append(files, filepath.Join(dir, e.Name()))
			}
		}
	}
	var all []*x509.Certificate
	for _, file := range files {
		text, _, err := find(c.disk.ReadFile, c.main, file)
		if err != nil {
			return nil, err
		}
		for b, rest := pem.Decode(text); b != nil; b, rest = pem.Decode(rest) {
			if b.Type != "CERTIFICATE" {
				continue
			}
			cert, err := x509.ParseCertificate(b.Bytes)
			if err != nil {
				c.out.leave("a certificate in %s: %v", file, err)
			} else if !slices.ContainsFunc(all, cert.Equal) {
				all = append(all, cert)
			}
		}
	}
	return all, nil
}

// isHashName reports whether "openssl rehash" gives a certificate such a name. OpenSSL
// ignores the other files of a capath.
func isHashName(name string) bool {
	hash, number, _ := strings.Cut(name, ".")
	return len(hash) == 8 && strings.Trim(hash, "0123456789abcdef") == "" && number != "" && strings.Trim(number, "0123456789") == ""
}
