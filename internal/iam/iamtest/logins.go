package iamtest

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"net/netip"
	"testing"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/auth/authtest"
)

// DeviceLogin returns the credentials of a device with a token.
func DeviceLogin(org auth.OrgID, id string, token secret.String) auth.Credentials {
	return auth.Credentials{ClientID: "d:" + string(org) + ":" + id, HasUsername: true, Username: "use-token-auth",
		HasPassword: true, Password: token}
}

// ApplicationLogin returns the credentials of an application with an API key.
func ApplicationLogin(p records.Application, token secret.String) auth.Credentials {
	return auth.Credentials{ClientID: "a:" + string(p.Org) + ":app", HasUsername: true, Username: p.Key,
		HasPassword: true, Password: token}
}

// NewCSR returns a certificate request for a new key, in DER.
func NewCSR(t testing.TB) []byte {
	t.Helper()
	der, err := MakeCSR()
	require.OK(t, err)
	return der
}

// MakeCSR is NewCSR for callers that handle the error themselves.
func MakeCSR() ([]byte, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	return x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{}, key)
}

// Login returns the credentials of a client with a user name and a password.
func Login(client, user string, password secret.String) auth.Credentials {
	return auth.Credentials{ClientID: client, HasUsername: true, Username: user, HasPassword: true, Password: password}
}

// With returns a copy of c that f has changed.
func With(c auth.Credentials, f func(*auth.Credentials)) auth.Credentials { f(&c); return c }

// SCRAM runs a SCRAM exchange and returns the error of its last step.
func (w *World) SCRAM(t *testing.T, c auth.Credentials, name, password string) error {
	t.Helper()
	x, err := w.Verifier.Begin(t.Context(), c, auth.MethodSCRAM)
	require.OK(t, err)
	client := authtest.NewSCRAM(name, password)
	challenge, _, err := x.Step(t.Context(), client.Hello())
	require.OK(t, err)
	final, err := client.Prove(challenge)
	require.OK(t, err)
	_, _, err = x.Step(t.Context(), final)
	return err
}

// NameLogin returns the credentials of a client with a user name, a password and an arbitrary client id.
func NameLogin(name, password string) auth.Credentials {
	return auth.Credentials{ClientID: "any", HasUsername: true, Username: name, HasPassword: true, Password: secret.New(password)}
}

// SignsIn checks that c is authenticated as the principal want, or is refused if want is "".
func (w *World) SignsIn(t *testing.T, c auth.Credentials, want string) *auth.Grant {
	t.Helper()
	g, err := w.Verifier.Verify(t.Context(), c)
	if want == "" {
		if code := errs.CodeOf(err); err == nil || code != errs.Unauthenticated && code != errs.Denied {
			t.Fatalf("%q at %q: %v, want a refusal", c.Username, c.ServerName, err)
		}
		return nil
	}
	if err != nil || g.Principal().String() != want {
		t.Fatalf("%q at %q: %v, %v, want %s", c.Username, c.ServerName, g, err, want)
	}
	return g
}

// Showing returns the credentials of a client with a certificate chain and an arbitrary client id.
func Showing(chain ...*x509.Certificate) auth.Credentials {
	return auth.Credentials{ClientID: "any", Certificate: chain[0], Intermediates: chain[1:]}
}

// CertLogin returns the credentials of a device with a certificate.
func CertLogin(org auth.OrgID, id string, cert *x509.Certificate) auth.Credentials {
	return auth.Credentials{ClientID: "d:" + string(org) + ":" + id, Certificate: cert}
}

// Bear authenticates a client with a bearer token.
func (w *World) Bear(ctx context.Context, c auth.Credentials, header, token string) (*auth.Grant, error) {
	x, err := w.Verifier.Begin(ctx, c, auth.MethodBearer)
	if err != nil {
		return nil, err
	}
	reply, g, err := x.Step(ctx, []byte(header+"\x01auth=Bearer "+token+"\x01\x01"))
	if len(reply) > 0 {
		return nil, errs.E(errs.Internal, "replied %q", reply)
	}
	return g, err
}

// SignIn signs in with a one-time code, and returns the session's token and actor.
func (w *World) SignIn(t testing.TB, code secret.String) (secret.String, iam.Actor) {
	t.Helper()
	token, a, err := w.People.SignIn(t.Context(), code, "192.0.2.7:1", "browser")
	require.OK(t, err)
	return token, a
}

// From returns c with a remote address.
func From(c auth.Credentials, address string) auth.Credentials {
	c.Remote = netip.MustParseAddrPort(address)
	return c
}
