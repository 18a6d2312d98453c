package verify

import (
	"context"
	"crypto/x509"
	"errors"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam/certificates"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// outsideCertificate describes a certificate that we did not issue, with which p signs in.
func outsideCertificate(p auth.Principal, proof records.OutsideProof, ends time.Time) certificates.Outside {
	c := certificates.Outside{Org: p.Org, Ends: ends}
	c.Serial, c.Key, c.Authority = proof.Serial, proof.Key, proof.KeyID
	if proof.Identity == records.ByFingerprint {
		c.Fingerprint = proof.By
	}
	if proof.NamesHolder() {
		c.Holder = p
	}
	return c
}

// renewOutside checks the outside certificate of an open connection. It also records a certificate that an earlier release admitted.
func (r *Service) renewOutside(ctx context.Context, ref auth.Ref, proof records.OutsideProof) error {
	if err := r.stillTrusted(ctx, ref, proof); err != nil {
		return err
	}
	c := outsideCertificate(ref.Principal, proof, ref.Expires)
	recorded, err := certificates.CheckOutside(ctx, r.certificates, c)
	if err != nil || recorded {
		return err
	}
	return certificates.RecordOutside(ctx, r.certificates, c)
}

// VerifyChain checks the certificates of a TLS handshake, of which the first is the client's own. That certificate must be signed by
// one of our authorities or by an organisation's authority, or be registered. Verify decides whose it is, and whether it is revoked.
func (r *Service) VerifyChain(ctx context.Context, chain []*x509.Certificate) error {
	err := r.core.Issuer.VerifyClient(ctx, chain)
	return r.OrOutside(ctx, chain, err)
}

// OrOutside asks the organisations' own authorities and registered certificates if ours refused a chain with err.
func (r *Service) OrOutside(ctx context.Context, chain []*x509.Certificate, err error) error {
	if errs.CodeOf(err) != errs.Unauthenticated || len(chain) == 0 {
		return err
	}
	if err := r.authorities.VerifyOutside(ctx, chain[0], chain[1:]...); !errors.Is(err, auth.ErrUnknownAuthority) {
		return err
	}
	if registered, err := r.certificates.IsRegistered(ctx, chain[0]); registered || err != nil {
		return err
	}
	return err // unknown to our authorities too, or theirs and not good
}
