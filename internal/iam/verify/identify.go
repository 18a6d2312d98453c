package verify

import (
	"context"
	"crypto/x509"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/authorities"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/refusals"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/refusal"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// identify decides whom the name of a claim stands for in its organisation: the MQTT user, or else a device. It checks no
// proof. An unknown name is treated as a user's name, unless the authority of the client's certificate registers devices.
func (r *Service) identify(ctx context.Context, cl records.Claim) (records.Claim, error) {
	if cl.Name == "" {
		return cl, nil
	}
	org := cl.Principal.Org
	d, err := r.hostnames.Directory(ctx)
	if err != nil {
		return cl, err
	}
	by, err := authorities.Naming(ctx, r.authorities, cl)
	if err != nil {
		return cl, err
	}
	if by == nil && !d.HasUsers(org) {
		return cl, nil // with a token, a device then needs its client id
	}
	found, err := store.Read(iam.ForOrg(ctx, org), r.core.DB, func(tx *store.Tx) ([]auth.Principal, error) {
		return records.Named(ctx, tx, org, cl.Name)
	})
	switch {
	case err != nil:
		return cl, err
	case len(found) > 1:
		return cl, refusals.ErrAmbiguous
	case len(found) == 1:
		cl.Principal = found[0]
	case by != nil && len(by.Types) > 0:
		types, err := records.TypeIDs(iam.ForOrg(ctx, org), r.core.DB, org)
		if err != nil {
			return cl, err
		}
		device, err := by.NewDevice(cl.Name, types)
		if err != nil {
			return cl, err
		}
		cl.Principal = device
	}
	if cl.Expected != (auth.Principal{}) && cl.Expected != cl.Principal {
		return cl, refusals.ErrOtherName
	}
	return cl, nil
}

// refuseClaim is refuseFrom for a claim that identify has seen. A device's refusal is recorded under the device, but the
// answer has the number for the name that was sent. Otherwise the number would reveal to a stranger that the device exists.
func (r *Service) refuseClaim(ctx context.Context, cl records.Claim, reason error) error {
	err := r.refuseFrom(ctx, cl.Principal, iam.AddressText(cl.Address), reason)
	if cl.Name == "" || cl.Principal.Kind == auth.User || errs.CodeOf(err) != errs.Unauthenticated {
		return err
	}
	said := auth.Principal{Org: cl.Principal.Org, Kind: auth.User, ID: cl.Name}
	id := r.core.Refusals.Note(refusal.Refusal{
		Org: string(said.Org), Principal: said.String(), Action: "connect", Reason: why(reason), Class: string(refusals.ClassOf(reason)),
	})
	return numbered(refusals.ErrRefused, id, reason)
}

// CertifiedDevice returns the device that a verified certificate names, if its authority takes names from
// certificates. Otherwise it returns the device for which org has registered the certificate. It admits nobody.
func (r *Service) CertifiedDevice(ctx context.Context, org auth.OrgID, cert *x509.Certificate, intermediates []*x509.Certificate) (auth.Principal, bool) {
	cl, err := r.readClaim(ctx, auth.Credentials{Certificate: cert, Intermediates: intermediates, HasUsername: true, Username: string(org) + "/"})
	if cl.Registered.ID != "" {
		return cl.Registered, true
	}
	if err != nil || cl.Name == "" {
		return auth.Principal{}, false
	}
	cl, err = r.identify(ctx, cl)
	return cl.Principal, err == nil && cl.Principal.Kind != auth.User
}
