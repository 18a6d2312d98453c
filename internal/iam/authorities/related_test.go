package authorities_test

import (
	"context"
	"crypto/rand"
	"crypto/x509"
	"fmt"
	"math/big"
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/base/warning"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/authorities"
	"github.com/keepmq/keepmq/internal/iam/certificates"
	"github.com/keepmq/keepmq/internal/iam/iamtest"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// A plant is an organisation with the device t:d.
type plant struct {
	*iamtest.World
	t   *testing.T
	org auth.OrgID
}

func newPlant(t *testing.T) plant {
	w := iamtest.NewWorld(t)
	org, _ := w.Simple(t)
	return plant{w, t, org}
}

func (p plant) admits(cert *x509.Certificate, want bool) {
	p.t.Helper()
	_, err := p.Verifier.Verify(p.t.Context(), iamtest.CertLogin(p.org, "t:d", cert))
	if (err == nil) != want {
		p.t.Errorf("want admitted = %v: %v", want, err)
	}
}

// warns checks that a change succeeds with a warning that contains a text, or with none if the text is empty.
func (p plant) warns(text string, change func(context.Context) error) {
	p.t.Helper()
	ctx, warnings := warning.Collect(p.t.Context())
	require.OK(p.t, change(ctx))
	if said := warnings.String(); !strings.Contains(said, text) || text == "" && said != "" {
		p.t.Errorf("the warnings are %q, want %q", said, text)
	}
}

func (p plant) updating(x authorities.ClientAuthority, c authorities.AuthorityChange) func(context.Context) error {
	return func(ctx context.Context) error {
		return iamtest.Second(p.Authorities.UpdateAuthority(ctx, p.Admin, p.org, x.ID, c))
	}
}

func (p plant) deleting(x authorities.ClientAuthority) func(context.Context) error {
	return func(ctx context.Context) error { return p.Authorities.DeleteAuthority(ctx, p.Admin, p.org, x.ID) }
}

// presentList returns the change that uploads the present revocation list of f.
func presentList(f *iamtest.Factory) authorities.AuthorityChange {
	return authorities.AuthorityChange{RevocationList: new(require.Value(f.Fetch(f.T.Context(), iamtest.FactoryList, 0)))}
}

// renewed returns f with a certificate for the same subject and key that is valid for a year longer.
func renewed(f *iamtest.Factory) *iamtest.Factory {
	template := *f.Cert
	template.NotAfter = template.NotAfter.Add(365 * 24 * time.Hour)
	der := require.Value(x509.CreateCertificate(rand.Reader, &template, &template, f.Key.Public(), f.Key))
	return &iamtest.Factory{T: f.T, W: f.W, Key: f.Key, Cert: require.Value(x509.ParseCertificate(der))}
}

// Compare https://github.com/eclipse-hono/hono/issues/623.
func TestRenewedAuthoritySharesTheList(t *testing.T) {
	p := newPlant(t)
	f := iamtest.NewFactory(t, p.World)
	first, second, sound := f.Named("d:t:d"), f.Named("d:t:d"), f.Named("d:t:d")
	old := f.AddTo(p.org, authorities.ClientAuthority{Name: "Old"})
	f.Revoke(first)
	outdated := presentList(f)
	p.warns("", p.updating(old, outdated))

	next := authorities.ClientAuthority{Org: p.org, Name: "Next", Certificate: renewed(f).Cert, Active: true}
	p.warns(old.ID, func(ctx context.Context) (err error) {
		next, err = p.Authorities.CreateAuthority(ctx, p.Admin, next)
		return err
	})
	require.Value(p.Authorities.VouchForAuthority(t.Context(), p.Admin, p.org, next.ID))
	p.warns(next.ID, p.updating(old, authorities.AuthorityChange{Active: new(false)}))
	p.admits(first, false)
	p.admits(second, true)

	p.warns(next.ID, p.updating(old, authorities.AuthorityChange{Active: new(true)}))
	f.Revoke(second)
	p.warns("", p.updating(next, presentList(f)))
	p.admits(second, false)
	iamtest.WantCode(t, p.updating(next, outdated)(t.Context()), errs.Conflict)
	iamtest.WantCode(t, p.updating(old, outdated)(t.Context()), errs.Conflict)
	p.admits(second, false)

	// An earlier release stored a list with one twin only.
	for _, x := range []authorities.ClientAuthority{next, old} {
		const q = `UPDATE client_authority SET revoked = CASE WHEN id = '%s' THEN '%s ' ELSE '' END`
		require.OK(t, p.Exec(t, fmt.Sprintf(q, x.ID, certificates.SerialOf(second))))
		p.Core().Forget(iam.Effect{Authorities: true})
		p.admits(second, false)
	}
	p.warns(next.ID, p.deleting(old))
	p.admits(second, false)
	p.admits(sound, true)
}

// intermediate returns a CA that f has signed.
func intermediate(f *iamtest.Factory) *iamtest.Factory {
	line := iamtest.NewFactory(f.T, f.W)
	template := *line.Cert
	f.Serial++
	template.SerialNumber = big.NewInt(f.Serial)
	der := require.Value(x509.CreateCertificate(rand.Reader, &template, f.Cert, line.Key.Public(), f.Key))
	line.Cert = require.Value(x509.ParseCertificate(der))
	return line
}

func TestRootsListRevokesAnIntermediateAuthority(t *testing.T) {
	p, ctx := newPlant(t), t.Context()
	f := iamtest.NewFactory(t, p.World)
	line, other := intermediate(f), intermediate(f)
	cell := intermediate(line)
	root := f.AddTo(p.org, authorities.ClientAuthority{})
	x := line.AddTo(p.org, authorities.ClientAuthority{})
	y := other.AddTo(p.org, authorities.ClientAuthority{})
	connected := require.Value(p.Verifier.Verify(ctx, iamtest.CertLogin(p.org, "t:d", line.Named("d:t:d"))))

	f.Revoke(line.Cert)
	p.warns("", p.updating(root, presentList(f)))
	if _, err := p.Verifier.Renew(ctx, connected.Ref()); err == nil {
		t.Error("a client of the revoked CA stays connected")
	}
	if added := cell.AddTo(p.org, authorities.ClientAuthority{}); !added.RevokedByIssuer {
		t.Error("a CA below the revoked one is not shown as revoked")
	}
	p.admits(line.Named("d:t:d"), false)
	p.admits(cell.Named("d:t:d"), false)
	p.admits(other.Named("d:t:d"), true)

	p.warns(y.ID, p.updating(root, authorities.AuthorityChange{Active: new(false)}))
	p.admits(line.Named("d:t:d"), false)
	p.admits(other.Named("d:t:d"), true)
	p.warns(x.ID, p.deleting(root))
}
