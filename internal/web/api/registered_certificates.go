package api

import (
	"context"
	"time"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/certificates"
	"github.com/keepmq/keepmq/internal/iam/records"
)

func (s *server) registeredCertificateRoutes(r router) {
	get(r, "/orgs/{org}/registered-certificates", "list-registered-certificates", "List the certificates that are registered by fingerprint", s.listRegistered)
	act(r, "/orgs/{org}/registered-certificates", "register-certificates", "Register certificates for devices, without their CA", s.registerCertificates)
	remove(r, "/orgs/{org}/registered-certificates/{fingerprint}", "unregister-certificate", "Remove a certificate's registration", s.unregisterCertificate)
}

// RegisteredCertificate is a certificate that lets a device in without its CA.
type RegisteredCertificate struct {
	Fingerprint string     `json:"fingerprint" doc:"Its SHA-256, in hexadecimal."`
	Type        string     `json:"type"`
	ID          string     `json:"id"`
	Serial      string     `json:"serial,omitempty" doc:"Absent, like key and expires, until the certificate has been uploaded or used."`
	Key         string     `json:"key,omitempty" doc:"The SHA-256 of its public key, in hexadecimal."`
	Expires     *time.Time `json:"expires,omitempty"`
	Created     time.Time  `json:"created"`
	Revoked     bool       `json:"revoked"`
}

func (s *server) listRegistered(ctx context.Context, actor iam.Actor, in *struct {
	InOrg
	InPage
	Device      string `query:"device" maxLength:"165" doc:"Only those of this device, as TYPE:ID."`
	Fingerprint string `query:"fingerprint" maxLength:"200" doc:"Only this one."`
}) (*body[list[RegisteredCertificate]], error) {
	filter := certificates.RegisteredFilter{Device: in.Device, Fingerprint: in.Fingerprint}
	all, next, err := s.registry.Certificates.Registrations(ctx, actor, in.org(), filter, in.page())
	return replyPage(all, next, err, func(x certificates.Registered) RegisteredCertificate {
		return RegisteredCertificate{Fingerprint: x.Fingerprint, Type: x.Device.Type, ID: x.Device.ID,
			Serial: x.Serial, Key: x.Key, Expires: optional(x.Ends), Created: utc(x.Created), Revoked: x.Revoked}
	})
}

// CertificateRegistration names a device and its certificate.
type CertificateRegistration struct {
	Type        string `json:"type" minLength:"1" maxLength:"36"`
	ID          string `json:"id" minLength:"1" maxLength:"128"`
	Fingerprint string `json:"fingerprint,omitempty" maxLength:"200" doc:"The certificate's SHA-256 in hexadecimal, or its ARN in AWS IoT."`
	Certificate string `json:"certificate,omitempty" maxLength:"16384" doc:"The certificate as PEM, in place of fingerprint."`
}

// CertificateRegistrations is a list of certificates to register.
type CertificateRegistrations struct {
	Items  []CertificateRegistration `json:"items" minItems:"1" maxItems:"500" doc:"If one is refused, none is registered."`
	DryRun bool                      `json:"dry_run,omitempty" doc:"Only checks that none is revoked or another device's. The devices need not exist."`
}

// CertificatesRegistered is the result of CertificateRegistrations.
type CertificatesRegistered struct {
	Added int `json:"added" doc:"How many were new. The others were already registered for their devices."`
}

func (s *server) registerCertificates(ctx context.Context, actor iam.Actor, in *inOrgBody[CertificateRegistrations]) (*body[CertificatesRegistered], error) {
	var all []certificates.Registration
	for _, x := range in.Body.Items {
		all = append(all, certificates.Registration{Device: records.DeviceName{Type: x.Type, ID: x.ID}, Fingerprint: x.Fingerprint, PEM: x.Certificate})
	}
	if in.Body.DryRun {
		return &body[CertificatesRegistered]{}, s.registry.Certificates.CheckRegistrations(ctx, actor, in.org(), all)
	}
	added, err := s.registry.Certificates.Register(ctx, actor, in.org(), all)
	if err != nil {
		return nil, err
	}
	return &body[CertificatesRegistered]{CertificatesRegistered{Added: added}}, nil
}

func (s *server) unregisterCertificate(ctx context.Context, actor iam.Actor, in *struct {
	InOrg
	Fingerprint string `path:"fingerprint" minLength:"1" maxLength:"200" doc:"The certificate's SHA-256, in hexadecimal."`
}) error {
	return s.registry.Certificates.Unregister(ctx, actor, in.org(), in.Fingerprint)
}
