package cli

import (
	"context"
	"encoding/pem"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/internal/device/csvimport"
	"github.com/keepmq/keepmq/internal/pki/ca"
)

const registeredNeedsOrg = "Devices with a registered certificate must connect to a host name of this organisation, such as %s.messaging.DOMAIN, " +
	"unless it is the default (keepmq server default-org)."

func certRegister(e *env) *cobra.Command {
	var in client.CertificateRegistration
	var file string
	c := newCommand("register TYPE:ID", "Let a device sign in with a certificate, without its CA", args(1, 1))
	c.Long = "Register a certificate that AWS IoT issued, or a self-signed one, with --file or --fingerprint.\n" +
		"For many devices, use the column fingerprint of keepmq device import."
	c.Example = "  keepmq cert register pump:p-7 --file p-7.pem.crt"
	c.Flags().StringVar(&file, "file", "", "PEM file with the certificate")
	c.Flags().StringVar(&in.Fingerprint, "fingerprint", "", "the certificate's SHA-256, which is its ID in AWS IoT")
	return e.withOrg(c, func(ctx context.Context, r *remote, a []string) error {
		if (file == "") == (in.Fingerprint == "") {
			return usage(c, "give either --file or --fingerprint")
		}
		in.Type, in.ID, _ = strings.Cut(a[0], ":")
		query := client.ListRegisteredCertificatesQuery{Fingerprint: in.Fingerprint}
		if file != "" {
			cert, err := readFirstCertificate(file)
			if err != nil {
				return err
			}
			// The file may also have the private key, which must stay here.
			in.Certificate = string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert.Raw}))
			query.Fingerprint = ca.Fingerprint(cert)
		}
		if _, err := r.api().RegisterCertificates(ctx, r.org, client.CertificateRegistrations{Items: []client.CertificateRegistration{in}}); err != nil {
			return err
		}
		e.note(registeredNeedsOrg, r.org)
		return listOf(r.api().ListRegisteredCertificates(ctx, r.org, query)).print(e, registeredHead, registeredRow)
	})
}

var registeredHead = []string{"DEVICE", "STATE", "UNTIL", "FINGERPRINT"}

func registeredRow(x client.RegisteredCertificate) []string {
	state, until := "registered", "unknown"
	if x.Revoked {
		state = "revoked"
	}
	if x.Serial != "" {
		until = day(x.Expires)
	}
	return []string{x.Type + ":" + x.ID, state, until, x.Fingerprint}
}

func certRegistered(e *env) *cobra.Command {
	var q client.ListRegisteredCertificatesQuery
	c := newCommand("registered", "List the certificates that are registered by fingerprint", args(0, 0))
	pageFlags(c, &q.Limit, &q.After)
	c.Flags().StringVar(&q.Device, "device", "", "only those of this device, as TYPE:ID")
	c.Flags().StringVar(&q.Fingerprint, "fingerprint", "", "only this one")
	return e.withOrg(c, func(ctx context.Context, r *remote, _ []string) error {
		return listOf(r.pagedAPI().ListRegisteredCertificates(ctx, r.org, q)).printPage(e, registeredHead, registeredRow)
	})
}

func certUnregister(e *env) *cobra.Command {
	c := newCommand("unregister FINGERPRINT", "Remove a certificate's registration and close its connections", args(1, 1))
	c.Long = "The certificate can be registered again, also for another device. If its key has leaked, use keepmq cert revoke."
	return e.withOrg(c, func(ctx context.Context, r *remote, a []string) error {
		fingerprint, err := ca.ParseFingerprint(a[0])
		if err != nil {
			return err
		}
		if err := r.api().UnregisterCertificate(ctx, r.org, fingerprint); err != nil {
			return err
		}
		if e.json {
			return e.printValue(map[string]string{"unregistered": fingerprint})
		}
		return e.facts("Unregistered", fingerprint)
	})
}

// registerCertificates registers the fingerprints of imported devices, and returns how many were new.
// It includes devices that existed, so that running an interrupted import again completes it.
func (im *deviceImporter) registerCertificates(ctx context.Context, batch []pendingDevice) (int64, error) {
	var request client.CertificateRegistrations
	for _, d := range batch {
		if d.Fingerprint != "" {
			request.Items = append(request.Items, client.CertificateRegistration{Type: d.Type, ID: d.ID, Fingerprint: d.Fingerprint})
		}
	}
	if im.dry || len(request.Items) == 0 {
		return 0, nil
	}
	result, err := im.remote.api().RegisterCertificates(ctx, im.remote.org, request)
	if err != nil {
		return 0, hint(continueImport, "the certificates from line %d on are not registered: %w", batch[0].Line, err)
	}
	return result.Added, nil
}

// fingerprintsPerCheck keeps a request with the longest names within the size of a body.
const fingerprintsPerCheck = 200

// checkFingerprints stops an import before it creates a device whose certificate would be refused.
func checkFingerprints(ctx context.Context, r *remote, all []csvimport.Device) error {
	var items []client.CertificateRegistration
	for _, d := range all {
		if d.Fingerprint != "" {
			items = append(items, client.CertificateRegistration{Type: d.Type, ID: d.ID, Fingerprint: d.Fingerprint})
		}
	}
	for some := range slices.Chunk(items, fingerprintsPerCheck) {
		if _, err := r.api().RegisterCertificates(ctx, r.org, client.CertificateRegistrations{Items: some, DryRun: true}); err != nil {
			return hint("nothing was created", "%w", err)
		}
	}
	return nil
}

// noteRegistered points to a device's certificates that KeepMQ did not issue, if it has any.
func (e *env) noteRegistered(ctx context.Context, r *remote, device string) {
	all, err := r.api().ListRegisteredCertificates(ctx, r.org, client.ListRegisteredCertificatesQuery{Device: device})
	if err == nil && len(all.Items) > 0 {
		e.note("This lists what KeepMQ has issued. For the device's other certificates, run: keepmq cert registered --device %s", device)
	}
}
