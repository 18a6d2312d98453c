package route

import (
	"context"
	"errors"
	"net/netip"
	"reflect"
	"slices"
	"sync/atomic"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/cluster/rpc"
	"github.com/keepmq/keepmq/internal/iam/access"
	"github.com/keepmq/keepmq/internal/integration/route/delivery"
	"github.com/keepmq/keepmq/internal/integration/route/postgres"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/mapping"
	"github.com/keepmq/keepmq/internal/mqtt/refusal"
	"github.com/keepmq/keepmq/internal/telemetry/formula"
	"github.com/keepmq/keepmq/internal/telemetry/reading"
)

// This file brings a route to the leader of a partition. The worker there asks control for its terms before
// every write, so a change of rights takes effect at once, and a worker that is cut off writes nothing.

const (
	getDefinition rpc.Method[struct{}, definition] = "route.definition"
	// getTerms takes the number of the terms that the worker has, and returns nil if they still hold.
	getTerms    rpc.Method[uint64, *terms]                                = "route.terms"
	noteRefusal rpc.Notice[refusal.Refusal]                               = "route.refusal"
	getComputed rpc.Method[formula.Query, []reading.Value]                = "route.computed"
	getRecorded rpc.Method[reading.RecordedQuery, reading.RecordedAnswer] = "route.recorded"
)

// A definition is a route with its secrets. It is neither stored nor logged.
type definition struct {
	Name          string
	Paused        bool
	Owner         auth.Principal
	Spec          Spec
	Earlier       []revision
	Password, Key string
	Queue         int
	QueueBytes    int64
	Networks      []netip.Prefix // that an administrator has allowed; the route restarts when they change
}

// terms hold all the data that a stage needs from control's database.
type terms struct {
	Number  uint64     // from 1; rises with each change
	Grant   *auth.Spec // it has no Common, which only devices have
	Limited bool       `cbor:",omitempty"`
	Devices access.DeviceSpec
	Topics  mapping.TableSpec
	Types   typeFacts
	Former  []formerTerms `cbor:",omitempty"`

	Moved      []formerTerms    `cbor:",omitempty"`
	MovedUntil map[string]int64 `cbor:",omitempty"`
}

// isPinned reports whether a route must run in control's process: a Unix socket is on that
// machine, a decoder learns from the messages of all partitions, and only control has the registry.
func (s *Service) isPinned(ctx context.Context, org auth.OrgID, p *plan) (bool, error) {
	if p.outbound != nil && p.outbound.kind.Name == postgres.Kind.Name {
		hosts, _ := postgres.Hosts(p.outbound.config.URL) // it was checked
		if slices.ContainsFunc(hosts, func(h postgres.Host) bool { return h.Socket() != "" }) {
			return true, nil
		}
	}
	table, err := s.cfg.Access.Topics(ctx, org)
	return p.needsRegistry(table), err
}

// export is a route's delivery.Job.Export.
func (s *Service) export(mux *rpc.Mux, job *delivery.Job, r *record, p *plan) {
	getDefinition.Handle(mux, func(context.Context, struct{}) (definition, error) {
		return definition{
			Name: r.name, Paused: r.paused, Owner: r.Owner.Principal, Queue: job.Queue, QueueBytes: job.QueueBytes,
			Spec: p.spec, Earlier: r.Earlier, Password: p.spec.Password.Reveal(), Key: p.spec.Key.Reveal(),
			Networks: s.cfg.Guard.AddedNow(),
		}, nil
	})
	noteRefusal.Handle(mux, s.noteRefusal)
	getComputed.Handle(mux, func(ctx context.Context, q formula.Query) ([]reading.Value, error) {
		return s.computedFor(ctx, r, q)
	})
	getRecorded.Handle(mux, func(ctx context.Context, q reading.RecordedQuery) (reading.RecordedAnswer, error) {
		return s.cfg.Recorded(ctx, r.key.Org, q)
	})
	owner := s.newRightsCache(r, p)
	var last atomic.Pointer[terms]
	var numbers atomic.Uint64
	getTerms.Handle(mux, func(ctx context.Context, known uint64) (*terms, error) {
		t, err := s.termsOf(ctx, r, p, owner)
		if err != nil {
			return nil, err
		}
		t.Number = known
		if reflect.DeepEqual(t, last.Load()) { // quick even for large groups of devices, whose names are shared
			return nil, nil
		}
		t.Number = numbers.Add(1)
		last.Store(t)
		return t, nil
	})
}

func (s *Service) termsOf(ctx context.Context, r *record, p *plan, owner *rightsCache) (*terms, error) {
	rights, err := owner.get(ctx)
	if err != nil {
		return nil, err
	}
	if p.needsRegistry(rights.table) {
		s.cfg.Runner.Wake()
		return nil, errs.E(errs.Unavailable, "the route restarts, because a device type now has a preset")
	}
	t := &terms{Limited: rights.limited, Devices: rights.devices.Spec(), Topics: rights.table.Spec()}
	if rights.grant != nil {
		t.Grant = new(rights.grant.Spec())
	}
	t.Former, t.Moved, t.MovedUntil = termsOfParts(rights.former), termsOfParts(rights.moved.parts), rights.moved.until
	t.Types, err = s.typeFacts(ctx, r.key.Org, p)
	return t, outage.Wrap(err)
}

// Import is the delivery.Importer of routes.
func (e Ends) Import(ctx context.Context, control *rpc.Conn, key delivery.Key) (*delivery.Job, error) {
	d, err := getDefinition.Call(ctx, control, struct{}{})
	if err != nil {
		return nil, err
	}
	d.Spec.Password, d.Spec.Key = secret.New(d.Password), secret.New(d.Key)
	p, err := newPlan(d.Spec)
	if err != nil {
		return nil, err
	}
	if err := p.setRevisions(d.Earlier); err != nil {
		return nil, err
	}
	st := &stage{org: key.Org, id: key.ID, name: d.Name, plan: p}
	st.refused = func(r refusal.Refusal) { _ = noteRefusal.Send(control, r) } // a broken link stops the worker
	job := &delivery.Job{Name: d.Name, Paused: d.Paused, Queue: d.Queue, QueueBytes: d.QueueBytes}
	var known uint64
	job.Prepare = func(ctx context.Context) (delivery.Stage, error) {
		t, err := getTerms.Call(ctx, control, known)
		if err != nil {
			return nil, err
		}
		clear(st.topics)
		st.computed.beginBatch(func(q formula.Query) ([]reading.Value, error) { return askHistory(ctx, control, getComputed, q) })
		st.recorded.beginBatch(func(q reading.RecordedQuery) (reading.RecordedAnswer, error) {
			return askHistory(ctx, control, getRecorded, q)
		})
		if t == nil {
			return st.decide, nil
		}
		if err := t.apply(st, d.Owner); err != nil {
			return nil, err
		}
		known = t.Number
		return st.decide, nil
	}
	e.Guard = e.Guard.WithAdded(d.Networks)
	e.attach(job, key, d.Owner, p, nil)
	return job, nil
}

// askHistory calls control. During a rolling upgrade, that may not know the method, and then has nothing to add to a message's readings.
func askHistory[Q, A any](ctx context.Context, control *rpc.Conn, method rpc.Method[Q, A], query Q) (A, error) {
	answer, err := method.Call(ctx, control, query)
	if errors.Is(err, rpc.ErrUnknownMethod) {
		return answer, nil
	}
	return answer, err
}

func (t *terms) apply(st *stage, owner auth.Principal) error {
	table, err := t.Topics.Table()
	if err != nil {
		return err
	}
	r := &rights{who: owner, table: table, limited: t.Limited, devices: t.Devices.Set(table)}
	if t.Grant != nil {
		r.grant = auth.NewGrant(*t.Grant)
	}
	r.former, r.moved = partsOfTerms(t.Former), movedRights{until: t.MovedUntil, parts: partsOfTerms(t.Moved)}
	return st.use(r, t.Types)
}
