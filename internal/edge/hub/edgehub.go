// Package hub is the server's side of edge agents: the versions of their configurations, fleets that
// share a configuration, their state, commands to them, and tunnels to the machines behind them.
//
// It admits an agent as the broker does, and drops it when the broker would. An agent's
// reports are untrusted, and concern only its own device. Types whose names begin
// with Edge or Tunnel are also schemas of the REST API.
package hub

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/keepmq/keepmq/internal/base/background"
	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/safetext"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/access"
	"github.com/keepmq/keepmq/internal/iam/devices"
	"github.com/keepmq/keepmq/internal/iam/enrolment"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/verify"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/quota/fairqueue"
	"github.com/keepmq/keepmq/internal/notify/alert"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// A Config holds the dependencies of a Service. All fields are required except for the last four.
type Config struct {
	DB        store.DB
	Access    access.Checker
	Devices   *devices.Service
	Verifier  *verify.Service
	Enrolment *enrolment.Service
	Alerts    *alert.Service
	Log       *slog.Logger
	MaxAgents int // connected at once; one organisation may take three quarters

	Restored func(auth.OrgID) time.Time // when it was last restored from a backup; nil: never
	Now      func() time.Time           // the clock of fleets; nil: time.Now

	// Subscribed is told when an agent can take the commands with a topic filter; it may be nil.
	Subscribed func(who auth.Principal, filter string)
	// StoreReply stores a device's reply to one of its commands; nil: replies stay on the device.
	StoreReply func(ctx context.Context, from auth.Principal, id string, payload []byte) error
}

// A Service is the edge agents of all organisations. It is safe for concurrent use.
type Service struct {
	Config
	busy sync.WaitGroup // links and tunnels, which the HTTP server does not wait for

	parsing   fairqueue.Queue // of configurations, which take a hundred times their size
	importing fairqueue.Queue // of files with variables

	started   time.Time
	fleetWake background.Signal
	inbox     changeInbox
	batch     int // roundBatch, except in tests

	mu      sync.Mutex // guards the fields below
	running bool
	agents  map[auth.OrgID]map[device]*agent
	count   int
}

// New returns a Service, which admits agents while Run runs.
func New(c Config) *Service {
	if c.Now == nil {
		c.Now = time.Now
	}
	s := &Service{Config: c, agents: map[auth.OrgID]map[device]*agent{}, started: c.Now(), fleetWake: background.NewSignal(), batch: roundBatch}
	c.Devices.Watch(registryWatcher{s})
	c.Devices.AddDependent(registryWatcher{s})
	c.Devices.AddGroupUse(devices.GroupUse{Noun: "edge fleet", Read: rbac.DeviceRead,
		Query: `SELECT name FROM edge_fleet WHERE org = $1 AND replace(settings, '"group":"' || $2 || '"', '') <> settings`})
	return s
}

// Run checks agents again whenever their rights change. When ctx ends, it
// disconnects them.
func (s *Service) Run(ctx context.Context) {
	if err := s.endOrphans(ctx); err != nil && ctx.Err() == nil {
		s.Log.Error("the end of tunnels from before the restart is not recorded", "err", err)
	}
	for ctx.Err() == nil {
		changes := s.Verifier.Changes(ctx)
		for _, a := range s.setRunning(true) { // changes may have been missed
			a.recheck.Notify()
		}
		for c, err := range changes {
			if err == nil && !c.Limits {
				s.changed(c.Principal)
			}
		}
	}
	for _, a := range s.setRunning(false) {
		a.stop()
	}
	s.busy.Wait()
}

func (s *Service) setRunning(running bool) (all []*agent) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.running = running
	for _, some := range s.agents {
		all = slices.AppendSeq(all, maps.Values(some))
	}
	return all
}

func (s *Service) changed(p auth.Principal) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if p.Kind == auth.AnyKind {
		for _, a := range s.agents[p.Org] {
			a.recheck.Notify()
		}
	} else if a := s.agents[p.Org][deviceOf(p)]; a != nil {
		a.recheck.Notify()
	}
}

type device struct {
	org     auth.OrgID
	typ, id string
}

func deviceOf(p auth.Principal) device {
	typ, id := p.TypeAndID()
	return device{p.Org, typ, id}
}

func (d device) String() string { return d.typ + ":" + d.id }

func (d device) name() records.DeviceName { return records.DeviceName{Type: d.typ, ID: d.id} }

// ofDevice is the SQL condition that goes with args.
const ofDevice = ` org = $1 AND type = $2 AND device = $3 `

func (d device) args(more ...any) []any { return append([]any{d.org, d.typ, d.id}, more...) }

// find returns the device called ID or TYPE:ID, if the actor may do p with it. The
// context it returns is confined to the organisation.
func (s *Service) find(ctx context.Context, a iam.Actor, org auth.OrgID, name string, p rbac.Permission) (context.Context, device, error) {
	ctx, reach, err := s.Devices.Reach(ctx, a, org, p, rbac.SomeDevices)
	if err != nil {
		return ctx, device{}, err
	}
	ctx = store.ForOrg(ctx, string(org))
	d, err := store.Read(ctx, s.DB, func(tx *store.Tx) (device, error) {
		return findIn(ctx, tx, org, reach, name)
	})
	return ctx, d, err
}

// findIn returns the device called ID or TYPE:ID within a reach. It refuses a gateway that also
// carries other devices, because its configuration, values and tunnels are theirs too.
func findIn(ctx context.Context, tx *store.Tx, org auth.OrgID, reach devices.Reach, name string) (device, error) {
	notFound := errs.E(errs.NotFound, "device %.80q not found; keepmq device list shows the devices", name)
	if !oneLine(name) {
		return device{}, notFound
	}
	typ, id, _ := strings.Cut(name, ":")
	const query = `SELECT d.type || ':' || d.id` + records.FromDevices + `AND d.id IN ($2, $4) AND (d.id = $2 OR d.type = $3) AND `
	where, args := reach.Where("d", []any{org, name, typ, id})
	found, err := store.Column[string](ctx, tx, query+where+` LIMIT 2`, args...)
	switch {
	case err != nil:
		return device{}, err
	case len(found) == 0:
		return device{}, notFound
	case len(found) > 1:
		return device{}, errs.E(errs.Invalid, "several devices are called %q; name one with its type, as in %s", name, found[0])
	}
	typ, id, _ = strings.Cut(found[0], ":")
	return device{org, typ, id}, reach.CheckUnshared(ctx, tx, records.DeviceName{Type: typ, ID: id})
}

const maxLine = 200

func oneLine(s string) bool {
	return safetext.IsLine(s, maxLine)
}
