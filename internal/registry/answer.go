package registry

import (
	"context"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"strings"

	"github.com/keepmq/keepmq/internal/auth"
	"github.com/keepmq/keepmq/internal/ca"
	"github.com/keepmq/keepmq/internal/errs"
	"github.com/keepmq/keepmq/internal/profile"
	"github.com/keepmq/keepmq/internal/store"
	"github.com/keepmq/keepmq/internal/userfile"
)

// A shown is a certificate that a client has presented, as it stands in the
// Credential of its Ref.
type shown struct {
	serial    string
	authority string // its key identifier
	key       string // the client's, as keyOf names it
}

func shownOf(c *x509.Certificate) shown {
	return shown{serialOf(c), fmt.Sprintf("%x", c.AuthorityKeyId), keyOf(c.RawSubjectPublicKeyInfo)}
}

func (s shown) proof() string { return "cert:" + s.serial + ":" + s.authority + ":" + s.key }

// parseShown reads what proof wrote. Those that were kept for a long time lack the
// last parts.
func parseShown(proof string) (s shown, ok bool) {
	rest, ok := strings.CutPrefix(proof, "cert:")
	s.serial, rest, _ = strings.Cut(rest, ":")
	s.authority, s.key, _ = strings.Cut(rest, ":")
	return s, ok
}

const voucherProof = "enrolment:"

// errVoucher says that an enrolment token does not let its bearer connect.
var errVoucher = errors.New("the enrolment token is not good")

// verifyVoucher lets in a device that has nothing but an enrolment token, to ask for
// its certificate.
func (r *Registry) verifyVoucher(ctx context.Context, cl claim) (*auth.Grant, error) {
	ref := auth.Ref{Principal: cl.principal, Client: cl.client, Address: cl.address}
	return r.enrolling(ctx, r.voucherOf(cl.token), ref)
}

// enrolling returns the grant of ref, which has presented the voucher that k finds.
func (r *Registry) enrolling(ctx context.Context, k voucherKey, ref auth.Ref) (*auth.Grant, error) {
	typ, id := ref.Principal.TypeAndID()
	v, who, err := r.findVoucher(ctx, k, DeviceName{typ, id}, lockable{client: ref.Client, address: ref.Address})
	switch code := errs.CodeOf(err); {
	case err != nil && (code == errs.Internal || code == errs.Unavailable):
		return nil, err
	case err != nil:
		return nil, fmt.Errorf("%w: %w", errVoucher, err)
	case who != ref.Principal:
		return nil, errOtherName
	}
	g, err := r.gateOf(ctx, v.org)
	if err == nil {
		err = g.allowsFrom(ref.Address, r.country)
	}
	if err != nil {
		return nil, err
	}
	err = r.db.View(forOrg(ctx, v.org), func(tx *store.Tx) error {
		o, err := readOrg(ctx, tx, v.org)
		if err == nil && (o.Disabled || o.Profile != ProfileIoT2) {
			err = errDisabled
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	ref.Credential, ref.Expires = voucherProof+v.id, v.expires
	x := profile.Identity{Ref: ref}
	if x.OrgLimits, x.TypeLimits, err = r.limitsOf(ctx, who); err != nil {
		return nil, err
	}
	return profile.Enrolling(x)
}

// Answer answers the certificate request of a client that is connected, with an
// enrolment token or with the certificate that it has: PEM in both directions, or
// DER from the client. Who renews goes on with the new certificate, and so until its
// end.
func (r *Registry) Answer(ctx context.Context, ref auth.Ref, question []byte) ([]byte, *auth.Grant, error) {
	if b, _ := pem.Decode(userfile.PEM(question)); b != nil {
		question = b.Bytes
	}
	csr, err := ca.ParseRequest(question)
	if err != nil {
		return nil, nil, err
	}
	typ, id := ref.Principal.TypeAndID()
	if voucher, ok := strings.CutPrefix(ref.Credential, voucherProof); ok {
		chain, err := r.enrol(ctx, voucherKey{org: ref.Principal.Org, id: voucher}, DeviceName{typ, id}, csr, addressText(ref.Address))
		return chainPEM(chain), nil, err
	}
	proofs := strings.Split(ref.Credential, ",")
	for i, proof := range proofs {
		old, ok := parseShown(proof)
		if !ok {
			continue
		}
		chain, err := r.renewShown(ctx, ref.Principal, old, csr, addressText(ref.Address))
		if err != nil {
			return nil, nil, err
		}
		proofs[i] = shownOf(chain[0]).proof()
		ref.Credential, ref.Expires = strings.Join(proofs, ","), chain[0].NotAfter
		g, err := r.renew(ctx, ref)
		if err != nil {
			return nil, nil, r.refuse(ctx, ref.Principal, err)
		}
		return chainPEM(chain), g, nil
	}
	return nil, nil, errs.E(errs.Denied, "who connects with a token has no certificate to renew; connect with an enrolment token")
}

func chainPEM(chain []*x509.Certificate) []byte {
	var text []byte
	for _, c := range chain {
		text = append(text, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.Raw})...)
	}
	return text
}
