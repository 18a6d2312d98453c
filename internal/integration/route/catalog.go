package route

import (
	"context"
	"fmt"
	"net"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/integration/route/delivery"
	"github.com/keepmq/keepmq/internal/integration/route/destination"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/quota"
	"github.com/keepmq/keepmq/internal/notify/webhook"
)

const dialTimeout = 15 * time.Second

// A catalog presents the stored routes as jobs.
type catalog struct{ *Service }

// Versions implements delivery.Catalog. A version includes the limits of the backlog.
func (c catalog) Versions(ctx context.Context) (map[delivery.Key]string, error) {
	all, err := c.versions(ctx)
	if err != nil {
		return nil, err
	}
	for key, version := range all {
		messages, bytes, err := c.backlogLimits(ctx, key.Org)
		if err != nil {
			return nil, err
		}
		all[key] = fmt.Sprint(version, " ", messages, " ", bytes)
	}
	return all, nil
}

func (s *Service) backlogLimits(ctx context.Context, org auth.OrgID) (messages int, bytes int64, err error) {
	limits, err := s.cfg.Limits(ctx, org)
	return int(max(limits.Get(quota.OrgQueue)/maxRoutes, 1)), max(limits.Get(quota.OrgQueueBytes)/maxRoutes, 1), err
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
	job.Queue, job.QueueBytes, err = c.backlogLimits(ctx, key.Org)
	if err != nil {
		return nil, err
	}
	st := &stage{org: key.Org, id: key.ID, name: r.name, plan: p, refusals: c.cfg.Refusals}
	job.Prepare = func(ctx context.Context) (delivery.Stage, error) {
		rights, err := c.ownerRights(ctx, r.Owner, key.Org, p)
		if err != nil {
			return nil, err
		}
		return st.decide, c.prepare(ctx, st, rights)
	}
	c.setEnds(job, r, p)
	return job, nil
}

func (s *Service) planOf(ctx context.Context, r *record) (*plan, error) {
	sealer, err := s.cfg.Ring.Sealer(ctx, r.key.Org)
	if err != nil {
		return nil, outage.Wrap(err)
	}
	spec, err := r.open(sealer)
	if err != nil {
		return nil, outage.Wrap(err)
	}
	return newPlan(spec)
}

// setEnds tells a job where to read and where to write.
func (s *Service) setEnds(job *delivery.Job, r *record, p *plan) {
	var config destination.Config
	if other := p.remote(); other != nil {
		config = other.config
		config.Route, config.Dial = r.key.ID, Dialer(s.cfg.Guard)
		config.Sockets = s.cfg.Sockets
		config.State = sourceState{s, r.key}
	}
	if p.inbound != nil {
		job.Source = func() destination.Source { return p.inbound.kind.NewSource(config) }
	} else {
		job.Filters = []string{p.filter.String()}
	}
	var reused destination.Destination
	switch {
	case p.topic != nil:
		from := r.Owner.Principal
		from.Org = r.key.Org
		job.Kind, reused = topicKind, &publisher{engine: s.cfg.Engine, org: r.key.Org, from: from, published: map[string]bool{}}
	case p.outbound.kind.Name == httpsKind.Name:
		job.Kind, reused = httpsKind, httpsKind.New(config)
	default:
		job.Kind = p.outbound.kind
	}
	job.Connect = func() destination.Destination {
		if reused != nil {
			return reused
		}
		return job.Kind.New(config)
	}
}

// Dialer returns what makes the connections of routes. It checks the address that a name has resolved to.
func Dialer(guard webhook.Guard) func(ctx context.Context, network, address string) (net.Conn, error) {
	dialer := guard.Dialer(dialTimeout)
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := dialer.DialContext(ctx, network, address)
		if errs.CodeOf(err) == errs.Denied {
			return nil, errs.Wrap(errs.Denied, err, "the address is not on the public internet; the server's operator can allow it with routes.allow")
		}
		return conn, err
	}
}
