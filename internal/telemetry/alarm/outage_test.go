package alarm

import (
	"context"
	"os"
	"sync/atomic"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/cluster/remoteengine/remotetest"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/registry/registrytest"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
	"github.com/keepmq/keepmq/internal/notify/alert"
	"github.com/keepmq/keepmq/internal/storage/engine"
	"github.com/keepmq/keepmq/internal/storage/store/dbtest"
	"github.com/keepmq/keepmq/internal/telemetry/history"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

func TestEngineOutage(t *testing.T) {
	const org auth.OrgID = "ours00"
	root := iam.Actor{Principal: auth.Principal{Kind: auth.System, ID: "test"}, Admin: true}
	ctx := t.Context()
	base := registrytest.New(t)
	db, log, ring := base.DB, base.Log, base.Ring
	local := remotetest.Open(t)
	r := base.Registry
	require.Value(r.Orgs.CreateOrg(ctx, root, records.Org{ID: org, Profile: records.ProfilePlain}))
	sessionID := engine.SessionID{Owner: auth.Principal{Org: org, Kind: auth.User, ID: "u"}}
	c := require.Value(local.Claim(ctx, engine.Claim{ID: sessionID, Expiry: time.Hour, Sink: sink{engine.NewSignals()}}))
	require.Value(c.Session.Subscribe(ctx, []engine.Subscription{{Filter: require.Value(topic.ParseFilter("+/alarm")), QoS: 1}}))
	sealer := func(ctx context.Context, org auth.OrgID) (tsdb.Sealer, error) { return ring.Sealer(ctx, org) }
	readings := require.Value(tsdb.Open(tsdb.Options{Dir: t.TempDir(), Log: log, Sealer: sealer}))
	t.Cleanup(func() { readings.Close() })
	alerts := alert.New(alert.Config{DB: db, Ring: ring, Access: r.Access, Certificates: r.Certificates, Members: r.Members, People: r.People, Log: log})

	// History and alarms have a link each, so that each of them meets the outage.
	in, events := remotetest.Away(t, local)
	out, changes := remotetest.Away(t, local)
	h := history.New(history.Config{
		DB:      db,
		Access:  r.Access,
		Devices: r.Devices,
		Engine:  events,
		Store:   &lostAnswer{Database: readings},
		Alerts:  alerts,
		Log:     log,
	})
	s := New(Config{DB: db, Access: r.Access, Devices: r.Devices, Orgs: r.Orgs, History: h, Engine: changes, Alerts: alerts, Log: log})
	var seen atomic.Int64
	h.Observe = func(ctx context.Context, org auth.OrgID, all []tsdb.Reading) error {
		seen.Add(int64(len(all)))
		return s.Observe(ctx, org, all)
	}
	if _, err := h.Configure(ctx, root, org, history.Change{Enabled: new(true), Topics: []string{"pump"}}); !engine.Away(err) {
		t.Fatal(err)
	}
	require.Value(s.Create(ctx, root, org, Rule{Name: "hot", Channel: "t", Above: new(5.0), Severity: alert.High}))
	h.Start(ctx)
	remotetest.Run(t, h.Run)
	remotetest.Run(t, s.Run)
	in.Recover(t)
	in.Await(t, "history subscribes", auth.Principal{Org: org}, func(s engine.Stats) bool { return s.Subscriptions == 2 })
	for n, payload := range []string{`{"t":1}`, `{"t":9}`} {
		in.Down()
		local.Publish(ctx, &engine.Message{Org: org, Topic: require.Value(topic.ParseName("pump")), QoS: 1, Payload: []byte(payload)}, nil)
		in.Recover(t)
		require.Eventually(t, 8*time.Second, "each event is recorded once", func() bool { return seen.Load() == int64(n+1) })
	}
	out.Recover(t)
	out.Await(t, "the alarm is published", auth.Principal{Org: org, Kind: auth.User, ID: "u"}, func(s engine.Stats) bool { return s.Queued == 1 })
}

// lostAnswer is a store in another process whose link breaks just after its first commit.
type lostAnswer struct {
	tsdb.Database
	lost atomic.Bool
}

func (s *lostAnswer) Append(ctx context.Context, org auth.OrgID, all []tsdb.Reading, at *tsdb.Position) ([]tsdb.Outcome, error) {
	refused, err := s.Database.Append(ctx, org, all, at)
	if !s.lost.Swap(true) {
		return nil, errs.E(errs.Unavailable, "the link broke")
	}
	return refused, err
}

func TestMain(m *testing.M) { os.Exit(dbtest.Main(m)) }

type sink struct{ *engine.Signals }

func (sink) Deliver(*engine.Message, engine.Delivery) {}
