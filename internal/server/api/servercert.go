package api

import (
	"context"
	"time"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/pki/servercert"
)

func (s *server) serverCertificateRoutes(r router) {
	get(r, "/server/certificates", "list-server-certificates", "List the server's certificates, including missing ones", s.listServerCertificates)
}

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
