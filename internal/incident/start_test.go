package incident

import (
	"context"
	"crypto/rand"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/mail"
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/applications"
	"github.com/keepmq/keepmq/internal/iam/authorities"
	"github.com/keepmq/keepmq/internal/iam/branding"
	"github.com/keepmq/keepmq/internal/iam/certificates"
	"github.com/keepmq/keepmq/internal/iam/credentials"
	"github.com/keepmq/keepmq/internal/iam/devices"
	"github.com/keepmq/keepmq/internal/iam/enrolment"
	"github.com/keepmq/keepmq/internal/iam/locks"
	"github.com/keepmq/keepmq/internal/iam/mailqueue"
	"github.com/keepmq/keepmq/internal/iam/members"
	"github.com/keepmq/keepmq/internal/iam/oauth"
	"github.com/keepmq/keepmq/internal/iam/orgs"
	"github.com/keepmq/keepmq/internal/iam/people"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/refusals"
	"github.com/keepmq/keepmq/internal/iam/registry"
	"github.com/keepmq/keepmq/internal/iam/registry/registrytest"
	"github.com/keepmq/keepmq/internal/iam/users"
	"github.com/keepmq/keepmq/internal/incident/accesslog"
	"github.com/keepmq/keepmq/internal/incident/exposure"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/notify/alert"
	"github.com/keepmq/keepmq/internal/notify/webhook"
	"github.com/keepmq/keepmq/internal/ota/artifact"
	"github.com/keepmq/keepmq/internal/storage/resource"
	"github.com/keepmq/keepmq/internal/storage/sealed"
	"github.com/keepmq/keepmq/internal/storage/store"
	"github.com/keepmq/keepmq/internal/storage/store/dbtest"
)

func TestMain(m *testing.M) { os.Exit(dbtest.Main(m)) }

var root = iam.Actor{Principal: auth.Principal{Kind: auth.System, ID: "test"}, Admin: true}

// A world is an installation with its first organisation, and a clock that can be moved ahead.
type world struct {
	*Service
	Artifacts *artifact.Service

	t     testing.TB
	ctx   context.Context
	r     *registry.Registry
	org   auth.OrgID
	admin iam.Actor
	ahead time.Duration
}

// declared are the resources that these tests use. The catalog of them all imports this package.
var declared = slices.Concat(
	Resources, alert.Resources, applications.Resources, artifact.Resources, authorities.Resources, branding.Resources,
	certificates.Resources, credentials.Resources, devices.Resources, enrolment.Resources, locks.Resources,
	members.Resources, oauth.Resources, orgs.Resources, people.Resources, refusals.Resources, users.Resources,
)

func start(t testing.TB) *world {
	ctx := t.Context()
	w := &world{t: t, ctx: ctx}
	now := func() time.Time { return time.Now().Add(w.ahead) }
	base := registrytest.Open(t, t.TempDir(), registry.Config{DeleteOrgRows: DeleteAll, Now: now})
	db, log, ring := base.DB, base.Log, base.Ring
	w.r = base.Registry
	first := require.Value(w.r.Bootstrap(ctx))
	w.org, w.admin = first.Org.ID, iam.Actor{Principal: auth.Principal{Kind: auth.Person, ID: first.Administrator.ID}, Admin: true}
	url := func() string { return "https://keepmq.example" }
	sender := require.Value(mail.New(mail.Config{Server: "127.0.0.1:1", From: "keepmq@example.com"})) // never run, so mail only queues
	w.Service = New(Config{DB: db, Ring: ring, Registry: w.r, Audit: base.Audit, Log: log, Now: now, Server: url,
		Post: mailqueue.New(mailqueue.Config{DB: db, Ring: ring, Mail: sender, Server: url, Log: log, Now: now}),
		Alerts: alert.New(alert.Config{
			DB:           db,
			Ring:         ring,
			Access:       w.r.Access,
			Certificates: w.r.Certificates,
			Members:      w.r.Members,
			People:       w.r.People,
			Webhooks:     webhook.New(webhook.Guard{}, nil),
			Mail:         sender,
			Server:       url,
			Log:          log,
			Now:          now,
		}),
		Reach: &exposure.Service{
			Access:   w.r.Access,
			Ledger:   w.r.Ledger,
			Audit:    base.Audit,
			Now:      now,
			Activity: accesslog.New(accesslog.Config{DB: db, Ring: ring, Log: log, Now: now}),
			Opens:    resource.ActionKinds(declared),
		}})
	w.Artifacts = artifact.New(artifact.Config{DB: db, Ring: ring,
		Access: w.r.Access, Devices: w.r.Devices, Orgs: w.r.Orgs, OrgLimits: w.r.Limits, Verifier: w.r.Verifier,
		Log: log})
	w.AddWays(w.Artifacts.Ways())
	return w
}

// sql runs a statement and returns its one column.
func (w *world) sql(q string, args ...any) (all []string) {
	require.OK(w.t, sealed.Unseal(w.ctx, w.DB))
	require.OK(w.t, w.DB.Update(store.ForAll(w.ctx), func(tx *store.Tx) (err error) {
		all, err = store.Column[string](w.ctx, tx, q, args...)
		return err
	}))
	return all
}

// invite makes a new member of org.
func (w *world) invite(by iam.Actor, org auth.OrgID, role string) iam.Actor {
	_, code, err := w.r.People.Invite(w.ctx, by, people.Invitation{Org: org, Email: strings.ToLower(rand.Text()) + "@example.com", Role: role}, 0)
	require.OK(w.t, err)
	_, a, err := w.r.People.Enter(w.ctx, code, "Ann", "cli", "192.0.2.1", "test")
	require.OK(w.t, err)
	return a
}

// A login is what a client connects with.
type login struct {
	who    auth.Principal
	client string
	token  secret.String
}

func (l login) actor() iam.Actor { return iam.Actor{Principal: l.who, Address: "192.0.2.66"} }

func (w *world) key(by iam.Actor, role string) (login, error) {
	app, token, err := w.r.Applications.CreateApplication(w.ctx, by, records.Application{Org: w.org, Name: "key", Role: role})
	return login{app.Principal(), "a:" + string(w.org) + ":x", token}, err
}

func (w *world) device(by iam.Actor, typ, id string) (login, error) {
	d, token, err := w.r.Devices.CreateDevice(w.ctx, by, records.Device{Org: w.org, Type: typ, ID: id})
	return login{d.Principal(), fmt.Sprintf("%.1s:%s:%s:%s", d.Principal().Kind, w.org, typ, id), token}, err
}

// connect returns the grant that the broker would get, or nil.
func (w *world) connect(l login) *auth.Grant {
	user := "use-token-auth"
	switch l.who.Kind {
	case auth.Application:
		user = l.who.ID
	case auth.User:
		user = string(l.who.Org) + "/" + l.who.ID
	}
	g, _ := w.r.Verifier.Verify(w.ctx, auth.Credentials{ClientID: l.client, HasUsername: true, Username: user, HasPassword: true, Password: l.token,
		Remote: netip.MustParseAddrPort("192.0.2.66:1")})
	return g
}

func (w *world) refused(code errs.Code, err error) {
	w.t.Helper()
	if err == nil || errs.CodeOf(err) != code {
		w.t.Errorf("got %v, want %v", err, code)
	}
}

func second[T any](_ T, err error) error { return err }
