package route

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/cluster/rpc"
	"github.com/keepmq/keepmq/internal/integration/localnet"
	"github.com/keepmq/keepmq/internal/integration/route/delivery"
	"github.com/keepmq/keepmq/internal/integration/route/destination"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/refusal"
	"github.com/keepmq/keepmq/internal/notify/webhook"
	"github.com/keepmq/keepmq/internal/storage/engine"
	"github.com/keepmq/keepmq/internal/storage/store"
	"github.com/keepmq/keepmq/internal/telemetry/formula"
	"github.com/keepmq/keepmq/internal/telemetry/reading"
)

const dialTimeout = 15 * time.Second

// A catalog presents the stored routes as jobs.
type catalog struct{ *Service }

// Versions implements delivery.Catalog. A version includes the limits of the backlog, and the allowed networks.
func (c catalog) Versions(ctx context.Context) (map[delivery.Key]string, error) {
	all, err := c.versions(ctx)
	if err != nil {
		return nil, err
	}
	routes := map[auth.OrgID]int{}
	for key := range all {
		routes[key.Org]++
	}
	for key, version := range all {
		messages, bytes, err := c.backlogLimits(ctx, key.Org, routes[key.Org])
		if err != nil {
			return nil, err
		}
		all[key] = fmt.Sprint(version, " ", messages, " ", bytes, " ", c.cfg.Guard.AddedNow())
	}
	return all, nil
}

func (s *Service) backlogLimits(ctx context.Context, org auth.OrgID, routes int) (messages int, bytes int64, err error) {
	limits, err := s.cfg.Limits(ctx, org)
	most, bytes := limits.RouteBacklog(routes)
	return int(most), bytes, err
}

// Count returns an organisation's use of quota.OrgRoutes. It checks no permission.
func (s *Service) Count(ctx context.Context, org auth.OrgID) (int64, error) {
	n, err := store.Value[int64](store.ForOrg(ctx, string(org)), s.cfg.DB, `SELECT COUNT(*) FROM route WHERE org = $1`, org)
	return n, outage.Wrap(err)
}

// Load implements delivery.Catalog.
func (c catalog) Load(ctx context.Context, key delivery.Key) (*delivery.Job, error) {
	all, err := c.records(ctx, key.Org)
	if err != nil {
		return nil, err
	}
	r, err := withKey(all, key)
	if err != nil {
		return nil, err
	}
	p, err := c.planOf(ctx, r)
	if err != nil {
		return nil, err
	}
	job := &delivery.Job{Name: r.name, Target: r.Spec.To, Paused: r.paused}
	job.Queue, job.QueueBytes, err = c.backlogLimits(ctx, key.Org, len(all))
	if err != nil {
		return nil, err
	}
	st := &stage{org: key.Org, id: key.ID, name: r.name, plan: p, refused: c.noteRefusal}
	owner := c.newRightsCache(r, p)
	job.Prepare = func(ctx context.Context) (delivery.Stage, error) {
		rights, err := owner.get(ctx)
		if err != nil {
			return nil, err
		}
		st.computed.beginBatch(func(q formula.Query) ([]reading.Value, error) { return c.computedFor(ctx, r, q) })
		st.recorded.beginBatch(func(q reading.RecordedQuery) (reading.RecordedAnswer, error) { return c.cfg.Recorded(ctx, key.Org, q) })
		return st.decide, c.prepare(ctx, st, rights)
	}
	Ends{c.cfg.Engine, c.cfg.Guard, c.cfg.Sockets}.attach(job, key, r.Owner.Principal, p, sourceState{c.Service, key})
	job.Export = func(mux *rpc.Mux) { c.export(mux, job, r, p) }
	job.Pinned = func(ctx context.Context) (bool, error) { return c.isPinned(ctx, key.Org, p) }
	return job, nil
}

func (s *Service) noteRefusal(r refusal.Refusal) { s.cfg.Refusals.Note(r) }

func (s *Service) planOf(ctx context.Context, r *record) (*plan, error) {
	sealer, err := s.cfg.Ring.Sealer(ctx, r.key.Org)
	if err != nil {
		return nil, outage.Wrap(err)
	}
	spec, err := r.open(sealer)
	if err != nil {
		return nil, outage.Wrap(err)
	}
	p, err := newPlan(spec)
	if err != nil {
		return p, err
	}
	return p, p.setRevisions(r.Earlier)
}

// Ends holds the dependencies through which the routes in one process read and write. The fields are as in Config.
type Ends struct {
	Engine  engine.Engine
	Guard   webhook.Guard
	Sockets []string
}

// attach tells a job where to read and where to write. Only an inbound one needs state.
func (e Ends) attach(job *delivery.Job, key delivery.Key, owner auth.Principal, p *plan, state destination.StateStore) {
	var config destination.Config
	if other := p.remote(); other != nil {
		config = other.config
		config.Route, config.Dial = key.ID, Dialer(e.Guard)
		config.Sockets = e.Sockets
		config.State = state
	}
	if p.inbound != nil {
		job.Source = func() destination.Source { return p.inbound.kind.NewSource(config) }
	} else {
		job.Filters = []string{p.filter.String()}
	}
	if p.topic != nil {
		owner.Org = key.Org
		job.Kind, job.Reopens = topicKind, true
		job.Connect = func(int) destination.Destination {
			return &publisher{engine: e.Engine, org: key.Org, from: owner, published: map[string]bool{}}
		}
		return
	}
	job.Kind, job.Place = p.outbound.kind, p.place()
	job.Reopens = job.Kind.Name == httpsKind.Name
	job.Connect = job.Kind.ForPartitions(config)
}

// Dialer returns the dial function for the connections of routes. It checks the address that a name has resolved to.
func Dialer(guard webhook.Guard) func(ctx context.Context, network, address string) (net.Conn, error) {
	dialer := guard.Dialer(dialTimeout)
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := dialer.DialContext(ctx, network, address)
		if errs.CodeOf(err) == errs.Denied {
			return nil, errs.Wrap(errs.Denied, err, "the address is not on the public internet; "+localnet.Remedy(guard, dialled(err)))
		}
		return conn, err
	}
}

// dialled returns the address to which a connection has failed, or the zero address.
func dialled(err error) netip.Addr {
	var failed *net.OpError
	if !errors.As(err, &failed) {
		return netip.Addr{}
	}
	tcp, _ := failed.Addr.(*net.TCPAddr)
	return tcp.AddrPort().Addr()
}
