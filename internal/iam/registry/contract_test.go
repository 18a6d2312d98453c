package registry_test

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"log/slog"
	"net"
	"sync"
	"testing"

	"github.com/keepmq/keepmq/internal/broker"
	"github.com/keepmq/keepmq/internal/broker/brokerlink"
	"github.com/keepmq/keepmq/internal/iam/credentials"
	"github.com/keepmq/keepmq/internal/iam/iamtest"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/verify"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/auth/authtest"
	"github.com/keepmq/keepmq/internal/mqtt/quota"
)

func TestVerifierContract(t *testing.T) {
	verifierContract(t, func(_ *testing.T, v auth.Verifier) auth.Verifier { return v })
}

func TestVerifierContractOverLink(t *testing.T) {
	t.Parallel()
	verifierContract(t, overLink)
}

// overLink returns v as a broker in another process sees it.
func overLink(t *testing.T, v auth.Verifier) auth.Verifier {
	log := slog.New(slog.DiscardHandler)
	hub := brokerlink.NewHub(brokerlink.HubConfig{
		Broker:       broker.Config{Verifier: v, Log: log, Restored: func(auth.OrgID) string { return "" }},
		VerifyClient: func(tls.ConnectionState) error { return nil }, // the contract leaves that to TLS
		Settings:     func() (brokerlink.Settings, error) { return brokerlink.Settings{}, nil },
	})
	hub.Admit()
	var parts sync.WaitGroup
	t.Cleanup(parts.Wait)
	front := brokerlink.NewFront(brokerlink.FrontConfig{Log: log, Resumed: func(context.Context) error { return nil },
		Dial: func(context.Context) (net.Conn, error) {
			near, far := net.Pipe()
			parts.Go(func() { _ = hub.Serve(t.Context(), "front", far) })
			return near, nil
		}})
	parts.Go(func() { front.Run(t.Context(), new(broker.Broker)) })
	if err := front.Linked(t.Context()); err != nil {
		t.Fatal(err)
	}
	return front
}

func verifierContract(t *testing.T, through func(*testing.T, auth.Verifier) auth.Verifier) {
	authtest.Run(t, func(t *testing.T) authtest.World {
		w := iamtest.NewWorld(t)
		orgs := []auth.OrgID{w.NewOrg(t, records.ProfileIoT2), w.NewOrg(t, records.ProfileIoT2)}
		for _, org := range orgs {
			if _, err := w.Limits.PresetLimits(t.Context(), w.Admin, org, quota.Installation); err != nil { // the contract sets its own
				t.Fatal(err)
			}
			iamtest.Check(t, w.Exec(t, `UPDATE org SET drops_by_default = FALSE`))
			w.NewType(t, org, "type", records.ClassDevice)
			w.NewType(t, org, "gateways", records.ClassGateway)
		}
		return authtest.World{
			Verifier: through(t, w.Verifier),
			Kinds:    []auth.Kind{auth.Device, auth.Gateway, auth.Application},
			Add: func(ctx context.Context, kind auth.Kind, org int, name string) (authtest.Client, error) {
				if kind == auth.Application {
					return contractApplication(ctx, w, orgs[org], name)
				}
				return contractDevice(ctx, w, kind, orgs[org], name)
			},
			DisableOrg: func(ctx context.Context, org int) error { return w.Orgs.SetOrgDisabled(ctx, w.Admin, orgs[org], true) },
			DeleteOrg:  func(ctx context.Context, org int) error { return w.Orgs.DeleteOrg(ctx, w.Admin, orgs[org]) },
			SetLimits: func(ctx context.Context, org int, typ string, l quota.Limits) error {
				return replaceLimits(ctx, w, orgs[org], typ, l)
			},
			Break: func() func() {
				w.DB.Fail(iamtest.ErrDisk)
				w.Core().Feed.TellEveryone()
				return func() { w.DB.Fail(nil) }
			},
		}
	})
}

func contractApplication(ctx context.Context, w *iamtest.World, org auth.OrgID, name string) (authtest.Client, error) {
	p, token, err := w.Applications.CreateApplication(ctx, w.Admin, records.Application{Org: org, Name: name})
	c := authtest.Client{
		Principal:   p.Principal(),
		Credentials: iamtest.Login("a:"+string(org)+":"+name, p.Key, token),
		Disable: func(ctx context.Context) error {
			return w.Applications.SetApplicationDisabled(ctx, w.Admin, org, p.Key, true)
		},
		Rotate: func(ctx context.Context) error {
			_, err := w.Credentials.RotateToken(ctx, w.Admin, auth.Principal{Org: org, Kind: auth.Application, ID: p.Key}, credentials.Rotation{})
			return err
		},
		Delete: func(ctx context.Context) error { return w.Applications.DeleteApplication(ctx, w.Admin, org, p.Key) },
	}
	return c, err
}

func contractDevice(ctx context.Context, w *iamtest.World, kind auth.Kind, org auth.OrgID, name string) (authtest.Client, error) {
	typ, letter := "type", "d:"
	if kind == auth.Gateway {
		typ, letter = "gateways", "g:"
	}
	d, token, err := w.Devices.CreateDevice(ctx, w.Admin, records.Device{Org: org, Type: typ, ID: name})
	c := authtest.Client{
		Principal:   d.Principal(),
		Credentials: iamtest.Login(letter+string(org)+":"+typ+":"+name, verify.UserDeviceToken, token),
		Certificate: func(ctx context.Context) (*x509.Certificate, error) {
			token, err := w.Enrolment.CreateEnrolment(ctx, w.Admin, org, typ, name, 0)
			if err != nil {
				return nil, err
			}
			csr, err := iamtest.MakeCSR()
			if err != nil {
				return nil, err
			}
			chain, err := w.Enrolment.Enrol(ctx, token, records.DeviceName{}, csr, "")
			if err != nil {
				return nil, err
			}
			return chain[0], nil
		},
		Disable: func(ctx context.Context) error {
			return w.Devices.SetDeviceDisabled(ctx, w.Admin, org, typ, name, true)
		},
		Rotate: func(ctx context.Context) error {
			_, err := w.Credentials.RotateToken(ctx, w.Admin, auth.Principal{Org: org, Kind: auth.Device, ID: typ + ":" + name}, credentials.Rotation{})
			return err
		},
		Delete: func(ctx context.Context) error { return w.Devices.DeleteDevice(ctx, w.Admin, org, typ, name) },
	}
	return c, err
}

// replaceLimits sets what l sets, and unsets the rest.
func replaceLimits(ctx context.Context, w *iamtest.World, org auth.OrgID, typ string, l quota.Limits) error {
	change := map[string]any{}
	for _, k := range quota.All() {
		if typ == "" || !k.OfOrg() {
			change[k.String()] = l.Value(k)
		}
	}
	if typ == "" {
		_, err := w.Limits.SetOrgLimits(ctx, w.Admin, org, change)
		return err
	}
	_, err := w.Limits.SetTypeLimits(ctx, w.Admin, org, typ, change)
	return err
}
