package route

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/integration/route/destination"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

const probeTime = 10 * time.Second

// Probe checks a route that does not exist yet, and connects to its other system without changing
// anything there. It returns a sentence on what it has found. A failed connection is errs.Invalid.
func (s *Service) Probe(ctx context.Context, a iam.Actor, org auth.OrgID, spec Spec) (string, error) {
	if _, err := s.permit(ctx, a, org, rbac.BridgeWrite); err != nil {
		return "", err
	}
	p, err := newPlan(spec)
	if err != nil {
		return "", err
	}
	return s.probe(ctx, a, org, p)
}

// ProbeChange is Probe for a route as it would be after a change.
func (s *Service) ProbeChange(ctx context.Context, a iam.Actor, org auth.OrgID, name string, change Change) (string, error) {
	_, r, err := s.own(ctx, a, org, name)
	if err != nil {
		return "", err
	}
	before, p, err := s.plansOf(ctx, r, change)
	if err != nil {
		return "", err
	}
	if _, err := s.ownerAfter(ctx, a, r, before, p, change); err != nil {
		return "", err
	}
	found, err := s.probe(ctx, a, org, p)
	if err != nil {
		return "", err
	}
	// The test does not know which parts the route has used, and would promise to create a table that has disappeared.
	status, _ := s.cfg.Runner.Status(ctx, r.key) // it has the state even if a store fails
	if len(status.Changed) > 0 && p.place() == before.place() {
		return "", errs.E(errs.Invalid, "the connection works, but the route would go on waiting: %s", status.Error)
	}
	return found, nil
}

func (s *Service) probe(ctx context.Context, a iam.Actor, org auth.OrgID, p *plan) (string, error) {
	if _, err := s.authorise(ctx, a, a.Stored(), org, p); err != nil {
		return "", err
	}
	other := p.remote()
	if other == nil {
		return "A route between topics needs no connection.", nil
	}
	ctx = store.ForOrg(ctx, string(org))
	err := s.cfg.DB.Update(ctx, func(tx *store.Tx) error {
		return a.Record(ctx, tx, org, "route.probe", other.kind.Name, map[string]any{"address": other.shown()})
	})
	if err != nil {
		return "", outage.Wrap(err)
	}
	config := other.config
	config.Route, config.Dial, config.Sockets = "probe", Dialer(s.cfg.Guard), s.cfg.Sockets
	ctx, cancel := context.WithTimeout(ctx, probeTime)
	defer cancel()
	found, err := probeKind(ctx, other.kind, config)
	switch {
	case err == nil:
		return found, nil
	case ctx.Err() != nil:
		return "", errs.E(errs.Invalid, "the test has failed: no answer came within %v; check the host, the port and the firewall", probeTime)
	}
	reason := cmp.Or(errs.Message(err), "the server cannot be reached")
	return "", errs.Wrap(errs.Invalid, err, "the test has failed: "+reason)
}

func probeKind(ctx context.Context, kind destination.Kind, c destination.Config) (string, error) {
	if kind.Probe != nil {
		return kind.Probe(ctx, c)
	}
	d := kind.New(c)
	defer d.Close()
	_, err := d.Open(ctx)
	return "The connection works. Nothing was written.", err
}

// probeHTTPS sends no request, because a receiver might act on any.
func probeHTTPS(ctx context.Context, c destination.Config) (string, error) {
	config, err := c.TLS()
	if err != nil {
		return "", err
	}
	config.ServerName = c.URL.Hostname()
	conn, err := c.Dial(ctx, "tcp", destination.Address(c.URL, "443"))
	if err != nil {
		return "", err
	}
	defer conn.Close()
	err = tls.Client(conn, config).HandshakeContext(ctx)
	if untrusted := new(tls.CertificateVerificationError); errors.As(err, &untrusted) {
		return "", errs.E(errs.Invalid, "its certificate is not valid for that name, or not trusted; %s", destination.AuthorityAdvice)
	}
	return "The service answers, and its certificate is trusted. Nothing was sent, so the path and the password are not tested.", err
}
