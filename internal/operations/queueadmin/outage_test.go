package queueadmin

import (
	"os"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/cluster/remoteengine/remotetest"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/registry/registrytest"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/quota"
	"github.com/keepmq/keepmq/internal/storage/engine"
	"github.com/keepmq/keepmq/internal/storage/store/dbtest"
)

func TestEngineOutage(t *testing.T) {
	const org auth.OrgID = "ours00"
	root := iam.Actor{Principal: auth.Principal{Kind: auth.System, ID: "test"}, Admin: true}
	ctx := t.Context()
	base := registrytest.New(t)
	local := remotetest.Open(t)
	r := base.Registry
	require.Value(r.Orgs.CreateOrg(ctx, root, records.Org{ID: org, Profile: records.ProfilePlain}))
	sessionID := engine.SessionID{Owner: auth.Principal{Org: org, Kind: auth.User, ID: "u"}}
	require.Value(local.Claim(ctx, engine.Claim{ID: sessionID, Expiry: time.Hour, Sink: sink{engine.NewSignals()}}))
	host, client := remotetest.Away(t, local)
	s := &Service{
		DB:        base.DB,
		Access:    r.Access,
		OrgLimits: r.Limits,
		Verifier:  r.Verifier,
		Engine:    client,
		Log:       base.Log,
		Limits:    quota.Defaults().With(quota.ClientQueueFull, quota.DropOldest),
	}
	remotetest.Run(t, s.FollowPolicy)
	host.Recover(t)
	require.Eventually(t, 8*time.Second, "the policy applies", func() (drops bool) {
		require.Value(0, local.EachQueue(ctx, org, func(q engine.Queue) { drops = q.DropOldest }))
		return drops
	})
}

func TestMain(m *testing.M) { os.Exit(dbtest.Main(m)) }

type sink struct{ *engine.Signals }

func (sink) Deliver(*engine.Message, engine.Delivery) {}
