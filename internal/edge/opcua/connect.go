// Package opcua subscribes to the variables of OPC UA servers, and browses for them.
// Only an Output writes. It trusts a server by the fingerprint of its certificate.
//
// gopcua provides the cryptography and encodes the requests. The answers are decoded
// here, within bounds.
package opcua

import (
	"context"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/asn1"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/gopcua/opcua/id"
	"github.com/gopcua/opcua/ua"

	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/edge/plan"
)

// A Server is an OPC UA server, and how to sign in to it. It remembers a session from one
// Run to the next, so that a lost connection loses no changes.
type Server struct {
	Source   plan.Source
	Password secret.String
	// Identity returns the agent's application certificate, which has an RSA key.
	Identity func() (tls.Certificate, error)

	suspended *watcher          // of the last Run, if its session may still exist
	firstURIs map[uint16]string // what each namespace index that a point names first stood for
}

var modes = map[ua.MessageSecurityMode]string{
	ua.MessageSecurityModeNone: "none", ua.MessageSecurityModeSign: "sign", ua.MessageSecurityModeSignAndEncrypt: "encrypt",
}

// policies lists the supported security policies. It leaves out the deprecated ones, which use SHA-1.
var policies = []string{ua.SecurityPolicyURIBasic256Sha256, ua.SecurityPolicyURIAes128Sha256RsaOaep, ua.SecurityPolicyURIAes256Sha256RsaPss}

// An endpoint is one kind of security that a server offers.
type endpoint struct {
	chain  []byte // the server's certificate, which its issuers may follow
	mode   ua.MessageSecurityMode
	policy string
	logins []login
}

// A login is a UserTokenPolicy: one way to sign in.
type login struct {
	id     string
	kind   ua.UserTokenType
	policy string // encrypts the password; "" for the endpoint's
}

const maxEndpoints = 256

func (r *reader) endpoints() (all []*endpoint) {
	r.array(maxEndpoints, func() {
		r.bytes() // the URL, which may hold a name that only the server knows
		r.skipApplication()
		e := &endpoint{chain: r.bytes(), mode: ua.MessageSecurityMode(r.uint32()), policy: r.string()}
		r.array(maxEndpoints, func() {
			l := login{id: r.string(), kind: ua.UserTokenType(r.uint32())}
			r.bytes() // the type of an issued token
			r.bytes() // its issuer
			l.policy = r.string()
			e.logins = append(e.logins, l)
		})
		r.bytes() // the transport
		r.byte()  // the security level
		all = append(all, e)
	})
	return all
}

func (r *reader) skipApplication() {
	r.bytes()         // its URI
	r.bytes()         // the product's URI
	r.localizedText() // the name
	r.uint32()        // the type
	r.bytes()         // the gateway
	r.bytes()         // the discovery profile
	r.skipStrings()   // the discovery URLs
}

// endpoints returns an endpoint for each value of the key "security" that the server offers.
func (s *Server) endpoints(ctx context.Context) (map[string]*endpoint, error) {
	c, err := openChannel(ctx, &s.Source, noSecurity)
	if err != nil {
		return nil, fmt.Errorf("cannot connect: %w", err)
	}
	defer c.close()
	anonymous := session{channel: c}
	r, err := anonymous.call(ctx, &ua.GetEndpointsRequest{EndpointURL: s.Source.Address}, id.GetEndpointsResponse_Encoding_DefaultBinary)
	if err != nil {
		return nil, fmt.Errorf("cannot connect: %w", err)
	}
	offered := map[string]*endpoint{}
	for _, e := range r.endpoints() {
		name := modes[e.mode]
		if name != "" && offered[name] == nil && (name == "none" || slices.Contains(policies, e.policy)) {
			offered[name] = e
		}
	}
	return offered, r.err
}

// certificate returns the server's own certificate. Its issuers need not be readable.
func (e *endpoint) certificate() (*x509.Certificate, error) {
	var first asn1.RawValue
	if _, err := asn1.Unmarshal(e.chain, &first); err != nil {
		return nil, fmt.Errorf("cannot read the server's certificate: %w", err)
	}
	certificate, err := x509.ParseCertificate(first.FullBytes)
	if err != nil {
		return nil, fmt.Errorf("cannot read the server's certificate: %w", err)
	}
	return certificate, nil
}

func fingerprint(der []byte) string {
	return fmt.Sprintf("%x", sha256.Sum256(der))
}

// credentials holds all that is needed to open a session.
type credentials struct {
	source   *plan.Source
	security security
	login    login
	password secret.String
}

// credentials checks the configured endpoint's certificate, and chooses how to sign in.
func (s *Server) credentials(offered map[string]*endpoint) (credentials, error) {
	e := offered[s.Source.Security]
	if e == nil {
		return credentials{}, fmt.Errorf("the server does not offer security %s; it offers %v", s.Source.Security, slices.Sorted(maps.Keys(offered)))
	}
	security, err := s.security(e)
	if err != nil {
		return credentials{}, err
	}
	login, err := s.login(e)
	if err != nil {
		return credentials{}, err
	}
	return credentials{source: &s.Source, security: security, login: login, password: s.Password}, nil
}

func (s *Server) security(e *endpoint) (security, error) {
	if e.mode == ua.MessageSecurityModeNone {
		return noSecurity, nil
	}
	server, err := e.certificate()
	if err != nil {
		return security{}, err
	}
	// Earlier releases wrote down the fingerprint of the whole chain.
	got := fingerprint(server.Raw)
	if s.Source.Fingerprint != got && s.Source.Fingerprint != fingerprint(e.chain) {
		return security{}, fmt.Errorf("the server's certificate has another fingerprint, %s; if you replaced it, update the configuration", got)
	}
	identity, err := s.Identity()
	if err != nil {
		return security{}, err
	}
	key, ok := identity.PrivateKey.(*rsa.PrivateKey)
	if !ok {
		return security{}, errors.New("opcua.pem in the agent's folder needs an RSA key")
	}
	own, err := x509.ParseCertificate(identity.Certificate[0])
	if err != nil {
		return security{}, fmt.Errorf("opcua.pem in the agent's folder: %w", err)
	}
	return security{policy: e.policy, mode: e.mode, own: own, key: key, server: server}, nil
}

func (s *Server) login(e *endpoint) (login, error) {
	kind := ua.UserTokenTypeAnonymous
	if s.Source.Username != "" {
		kind = ua.UserTokenTypeUserName
	}
	err := errors.New("the server does not allow this kind of sign-in; add or remove username and password_file")
	var usable []login
	for _, l := range e.logins {
		if l.kind != kind {
			continue
		}
		if l.policy == "" {
			l.policy = e.policy
		}
		switch {
		case kind == ua.UserTokenTypeAnonymous || slices.Contains(policies, l.policy):
			return l, nil
		case l.policy == ua.SecurityPolicyURINone && e.mode != ua.MessageSecurityModeSignAndEncrypt:
			// With security "sign", only the login's own policy hides the password.
			err = errors.New("the server wants the password unencrypted; use security encrypt")
		default:
			usable = append(usable, l)
		}
	}
	if len(usable) == 0 {
		return login{}, err
	}
	return usable[0], nil
}
