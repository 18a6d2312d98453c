package watson

import (
	"context"
	"encoding/pem"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam/authorities"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/integration/compat"
	"github.com/keepmq/keepmq/internal/pki/ca"
)

// authorityRoutes are those of CA certificates.
func (s *server) authorityRoutes() []compat.Route {
	const (
		all = "/authentication/cacertificates"
		one = all + "/{id}"
	)
	return []compat.Route{
		{Method: "GET", Path: all, Needs: rbac.IssuerRead, Status: 200, Do: s.listAuthorities},
		{Method: "POST", Path: all, Needs: rbac.IssuerWrite, Status: 201, Do: s.createAuthority},
		{Method: "GET", Path: one, Needs: rbac.IssuerRead, Status: 200, Do: s.getAuthority},
		{Method: "DELETE", Path: one, Needs: rbac.IssuerWrite, Status: 204, Do: doByID("id", s.Registry.Authorities.DeleteAuthority)},
	}
}

// An authority is a certificate authority that the organisation has brought.
type authority struct {
	ID          string    `json:"id"`
	Comments    string    `json:"comments"`
	Certificate string    `json:"certificate"`
	Subject     string    `json:"subject"`
	Active      bool      `json:"active"` // its devices are let in
	Expires     time.Time `json:"notAfter"`
	Created     time.Time `json:"created"`
	// Code is there until it is proved that the organisation holds the authority's key:
	// the common name of a certificate that is to be signed with it.
	Code string `json:"code,omitempty"`
}

func authorityOf(x authorities.ClientAuthority) authority {
	out := authority{ID: x.ID, Comments: x.Name, Subject: x.Certificate.Subject.String(), Active: x.Active && !x.Proved.IsZero(),
		Certificate: string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: x.Certificate.Raw})),
		Expires:     utc(x.Certificate.NotAfter), Created: utc(x.Created)}
	if x.Proved.IsZero() {
		out.Code = x.Code
	}
	return out
}

func (s *server) listAuthorities(ctx context.Context, c *compat.Call) (any, error) {
	all, err := s.Registry.Authorities.Authorities(ctx, c.Actor, c.Org)
	if err != nil {
		return nil, err
	}
	return newList(page{total: -1}, all, "", authorityOf, nil)
}

func (s *server) createAuthority(ctx context.Context, c *compat.Call) (any, error) {
	var in struct {
		Comments    string `json:"comments"`
		Certificate string `json:"certificate"`
	}
	if err := c.Read(&in); err != nil {
		return nil, err
	}
	cert, err := ca.ParseOutside([]byte(in.Certificate))
	if err != nil {
		return nil, err
	}
	x, err := s.Registry.Authorities.CreateAuthority(ctx, c.Actor, authorities.ClientAuthority{Org: c.Org, Name: in.Comments, Certificate: cert, Active: true})
	return reply(x, err, authorityOf)
}

func (s *server) getAuthority(ctx context.Context, c *compat.Call) (any, error) {
	all, err := s.Registry.Authorities.Authorities(ctx, c.Actor, c.Org)
	if err != nil {
		return nil, err
	}
	for _, x := range all {
		if x.ID == c.Path("id") {
			return authorityOf(x), nil
		}
	}
	return nil, errs.E(errs.NotFound, "there is no such certificate authority")
}
