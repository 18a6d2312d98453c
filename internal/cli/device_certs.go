package cli

import (
	"context"
	"time"

	"github.com/spf13/cobra"

	"github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/internal/base/duration"
)

func deviceCerts(e *env) *cobra.Command {
	c := newCommand("certs TYPE ID", "List the certificates of a device", args(2, 2))
	return e.withOrg(c, func(ctx context.Context, r *remote, a []string) error {
		e.noteRegistered(ctx, r, a[0]+":"+a[1])
		head := []string{"SERIAL", "ISSUED", "UNTIL"}
		return listOf(r.api().ListCertificates(ctx, r.org, a[0], a[1])).print(e, head, func(x client.DeviceCertificate) []string {
			return []string{x.Serial, day(x.Issued), day(x.Expires)}
		})
	})
}

func deviceRevoke(e *env) *cobra.Command {
	c := newCommand("revoke TYPE ID SERIAL", "Revoke a device's certificate and close its connection", args(3, 3))
	return e.withOrg(c, func(ctx context.Context, r *remote, a []string) error {
		if err := r.api().RevokeCertificate(ctx, r.org, a[0], a[1], a[2]); err != nil {
			return err
		}
		return e.done("Revoked certificate %s.", a[2])
	})
}

func deviceEnrol(e *env) *cobra.Command {
	var ttl time.Duration
	c := newCommand("enrol TYPE ID", "Create a one-time token that gets a device its certificate", args(2, 2))
	c.Long = "Create a one-time token that gets a device its certificate.\n\n" +
		"The device makes its own key, which never leaves it, and sends the token\nwith a certificate request. The token is valid for one key."
	c.Flags().Var(duration.NewFlag(&ttl, time.Hour), "expires", "how long it is valid, 1m to 7d")
	return e.withOrg(c, func(ctx context.Context, r *remote, a []string) error {
		in := client.NewEnrolment{TtlSeconds: int64(ttl / time.Second)}
		created := answerOf(r.apiWith(explicit{"ttl_seconds": 0}).CreateEnrolment(ctx, r.org, a[0], a[1], in))
		return created.print(e, func(t client.Enrolment) error {
			return e.facts("Token", t.Token, "Valid until", day(t.Expires))
		})
	})
}
