package api

import (
	"context"
	"time"

	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/hostnames"
	"github.com/keepmq/keepmq/internal/pki/servercert"
)

func (s *server) serverCertificateRoutes(r router) {
	get(r, "/orgs/{org}/server-certificates", "list-org-server-certificates", "List the organisation's server certificates", s.listOrgServerCertificates)
	create(r, "/orgs/{org}/server-certificates", "create-org-server-certificate", "Upload a server certificate, or make a request for one to be signed",
		s.createOrgServerCertificate)
	replace(r, "/orgs/{org}/server-certificates/{id}", "complete-org-server-certificate", "Install the certificate for a signing request",
		s.completeOrgServerCertificate)
	remove(r, "/orgs/{org}/server-certificates/{id}", "delete-org-server-certificate", "Delete a server certificate and its key",
		doByID[InServerCertificate](s.registry.Hostnames.DeleteServerCertificate))
	end(r, "/orgs/{org}/server-names/{name}", "give-server-name", "Assign a host name to an organisation; administrators only",
		doByID[InServerName](s.registry.Hostnames.GiveServerName))
	remove(r, "/orgs/{org}/server-names/{name}", "take-server-name", "Remove a host name from an organisation",
		doByID[InServerName](s.registry.Hostnames.TakeServerName))
	get(r, "/server/certificates", "list-server-certificates", "List the server's certificates, including missing ones", s.listServerCertificates)
}

// OrgServerCertificate is what the server shows to clients that ask for a name of
// an organisation.
type OrgServerCertificate struct {
	ID      string     `json:"id"`
	State   string     `json:"state" enum:"requested,shown,unused" doc:"requested: it awaits the signed certificate. unused: it has expired, or matches none of the organisation's host names."`
	Names   []string   `json:"names,omitempty" doc:"The host names that it is served for."`
	Request string     `json:"request,omitempty" doc:"The certificate signing request, PEM; none if the key was uploaded."`
	Serial  string     `json:"serial,omitempty" doc:"Hexadecimal."`
	Issuer  string     `json:"issuer,omitempty"`
	Ends    *time.Time `json:"ends,omitempty"`
	Created time.Time  `json:"created"`
	Changed time.Time  `json:"changed"`
}

func orgServerCertificate(c hostnames.ServerCertificate) OrgServerCertificate {
	x := OrgServerCertificate{ID: c.ID, State: "requested", Names: c.Names, Request: string(c.Request), Created: utc(c.Created), Changed: utc(c.Changed)}
	if len(c.Chain) > 0 {
		leaf := c.Chain[0]
		ends := utc(leaf.NotAfter)
		x.State, x.Serial, x.Issuer, x.Ends = "shown", leaf.SerialNumber.Text(16), leaf.Issuer.String(), &ends
		if len(c.Names) == 0 || time.Now().After(ends) {
			x.State = "unused"
		}
	}
	return x
}

// OrgServerCertificates are the server certificates of an organisation, and the
// names that they may be for.
type OrgServerCertificates struct {
	Names []string               `json:"names" doc:"The host names at which clients reach the organisation."`
	Items []OrgServerCertificate `json:"items"`
}

func (s *server) listOrgServerCertificates(ctx context.Context, actor iam.Actor, in *InOrg) (*body[OrgServerCertificates], error) {
	all, names, err := s.registry.Hostnames.ServerCertificates(ctx, actor, in.org())
	if err != nil {
		return nil, err
	}
	x := OrgServerCertificates{Names: names, Items: []OrgServerCertificate{}}
	for _, c := range all {
		x.Items = append(x.Items, orgServerCertificate(c))
	}
	return &body[OrgServerCertificates]{Body: x}, nil
}

// NewServerCertificate is a certificate that somebody has, or none to ask for one.
type NewServerCertificate struct {
	Certificate string `json:"certificate,omitempty" maxLength:"200000" doc:"PEM: the server's certificate, then its chain. Omit it to generate a key and a signing request."`
	Key         string `json:"key,omitempty" maxLength:"50000" doc:"PEM. It is sealed, and never shown again."`
}

func (s *server) createOrgServerCertificate(ctx context.Context, actor iam.Actor, in *inOrgBody[NewServerCertificate]) (*created[OrgServerCertificate], error) {
	var c hostnames.ServerCertificate
	var err error
	if in.Body.Certificate == "" && in.Body.Key == "" {
		c, err = s.registry.Hostnames.RequestServerCertificate(ctx, actor, in.org())
	} else {
		c, err = s.registry.Hostnames.UploadServerCertificate(ctx, actor, in.org(), []byte(in.Body.Certificate), secret.New(in.Body.Key))
	}
	if err != nil {
		return nil, err
	}
	return &created[OrgServerCertificate]{Location: base + "/orgs/" + in.Org + "/server-certificates/" + c.ID, Body: orgServerCertificate(c)}, nil
}

type InServerCertificate struct {
	InOrg
	ID string `path:"id" minLength:"1" maxLength:"64" doc:"The id of the server certificate."`
}

func (in InServerCertificate) id() string { return in.ID }

func (s *server) completeOrgServerCertificate(ctx context.Context, actor iam.Actor, in *struct {
	InServerCertificate
	Body struct {
		Certificate string `json:"certificate" minLength:"1" maxLength:"200000" doc:"PEM: the signed certificate, then its chain."`
	}
}) (*body[OrgServerCertificate], error) {
	c, err := s.registry.Hostnames.CompleteServerCertificate(ctx, actor, in.org(), in.ID, []byte(in.Body.Certificate))
	return reply(c, err, orgServerCertificate)
}

type InServerName struct {
	InOrg
	Name string `path:"name" minLength:"1" maxLength:"253" doc:"A host name."`
}

func (in InServerName) id() string { return in.Name }

// ServerCertificate is a certificate that the server shows, or should.
type ServerCertificate struct {
	From    string     `json:"from" enum:"own,file,acme,organisation" doc:"own: issued by KeepMQ's own authority."`
	Org     string     `json:"org,omitempty"`
	Names   []string   `json:"names,omitempty" doc:"The host names that it is served for; none: it is the default."`
	Serial  string     `json:"serial,omitempty" doc:"Hexadecimal; absent until one is issued."`
	Issuer  string     `json:"issuer,omitempty"`
	Ends    *time.Time `json:"ends,omitempty"`
	Stapled bool       `json:"stapled" doc:"It is served with a stapled OCSP response."`
	Problem string     `json:"problem,omitempty" doc:"Why a newer one is not in use."`
}

func (s *server) listServerCertificates(ctx context.Context, actor iam.Actor, _ *struct{}) (*body[list[ServerCertificate]], error) {
	if err := actor.MayAdminister(); err != nil {
		return nil, err
	}
	var all []servercert.Source
	if s.certificates != nil {
		all = s.certificates()
	}
	return newList(all, "", func(c servercert.Source) ServerCertificate {
		x := ServerCertificate{From: c.From, Org: c.Org, Names: c.Names, Serial: c.Serial, Issuer: c.Issuer, Stapled: c.Stapled, Problem: c.Problem}
		if !c.Ends.IsZero() {
			at := utc(c.Ends)
			x.Ends = &at
		}
		return x
	}), nil
}
