package certificates

import (
	"context"
	"crypto/x509"
	"database/sql"
	"errors"
	"fmt"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/pki/ca"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// IsRegistered reports whether any organisation has registered a certificate, which lets it through the TLS
// handshake. It says nothing about whose it is.
func (r *Service) IsRegistered(ctx context.Context, cert *x509.Certificate) (found bool, err error) {
	if ca.HasOurForm(cert) {
		return false, nil
	}
	const q = `SELECT EXISTS (SELECT 1 FROM registered_certificate WHERE fingerprint = $1)`
	err = store.Row(store.ForAll(ctx), r.core.DB, q, ca.Fingerprint(cert)).Scan(&found)
	return found, errs.While("look for registered certificate", err)
}

// RegisteredHolder returns the device for which org has registered a fingerprint, even a revoked one, or the zero Principal.
func RegisteredHolder(ctx context.Context, r *Service, org auth.OrgID, fingerprint string) (auth.Principal, error) {
	const q = `SELECT d.type || ':' || d.id, d.class FROM registered_certificate g
		JOIN device d ON d.org = g.org AND d.type = g.type AND d.id = g.device WHERE g.org = $1 AND g.fingerprint = $2`
	var name, class string
	err := store.Row(iam.ForOrg(ctx, org), r.core.DB, q, org, fingerprint).Scan(&name, &class)
	if errors.Is(err, sql.ErrNoRows) {
		return auth.Principal{}, nil
	}
	if err != nil {
		return auth.Principal{}, fmt.Errorf("look for registered certificate: %w", err)
	}
	return auth.Principal{Org: org, Kind: records.KindOf(class), ID: name}, nil
}
