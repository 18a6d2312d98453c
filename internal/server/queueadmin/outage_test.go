package queueadmin

import (
	"log/slog"
	"os"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/cluster/remoteengine/remotetest"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/registry"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/quota"
	"github.com/keepmq/keepmq/internal/pki/ca"
	"github.com/keepmq/keepmq/internal/storage/audit"
	"github.com/keepmq/keepmq/internal/storage/engine"
	"github.com/keepmq/keepmq/internal/storage/keyring"
	"github.com/keepmq/keepmq/internal/storage/store/dbtest"
)

func TestEngineOutage(t *testing.T) {
	const org auth.OrgID = "ours00"
	root := iam.Actor{Principal: auth.Principal{Kind: auth.System, ID: "test"}, Admin: true}
	ctx, dir, log := t.Context(), t.TempDir(), slog.New(slog.DiscardHandler)
	db, local := dbtest.Open(t, dir), remotetest.Open(t)
	ring := must(keyring.Open(ctx, dir, db))
	must(audit.Open(ctx, db, ring))
	r := registry.New(registry.Config{DB: db, Ring: ring, Issuer: must(ca.Open(ctx, db, ring)), Log: log})
	must(r.Orgs.CreateOrg(ctx, root, records.Org{ID: org, Profile: records.ProfilePlain}))
	sessionID := engine.SessionID{Owner: auth.Principal{Org: org, Kind: auth.User, ID: "u"}}
	must(local.Claim(ctx, engine.Claim{ID: sessionID, Expiry: time.Hour, Sink: sink{engine.NewSignals()}}))
	host, client := remotetest.Away(t, local)
	s := &Service{
		DB:        db,
		Access:    r.Access,
		OrgLimits: r.Limits,
		Verifier:  r.Verifier,
		Engine:    client,
		Log:       log,
		Limits:    quota.Defaults().With(quota.ClientQueueFull, quota.DropOldest),
	}
	remotetest.Run(t, s.FollowPolicy)
	host.Recover(t)
	remotetest.Soon(t, "the policy applies", func() (drops bool) {
		must(0, local.EachQueue(ctx, org, func(q engine.Queue) { drops = q.DropOldest }))
		return drops
	})
}

func TestMain(m *testing.M) { os.Exit(dbtest.Main(m)) }

type sink struct{ *engine.Signals }

func (sink) Deliver(*engine.Message, engine.Delivery) {}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}
