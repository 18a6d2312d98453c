// Package localnet lets an administrator open private networks to routes and login services while KeepMQ runs.
//
// It is the stored counterpart of routes.allow. If the configuration has that key, it alone decides. Unlike the configuration, an
// administrator can open only private networks: never this machine's loopback, a link-local address or a cloud's metadata service.
package localnet

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/people"
	"github.com/keepmq/keepmq/internal/notify/webhook"
	"github.com/keepmq/keepmq/internal/storage/store"
)

const maxNetworks = 100

// outage is the error that callers see when the store fails.
const outage errs.Outage = "the local networks cannot be read or changed now; try again"

var errInFile = errs.E(errs.Conflict, "the server's configuration decides which networks are allowed; change routes.allow there, or remove it")

// A List has the ranges that are allowed now. It is made before the Service, because the registry needs its Guard.
// The zero List is empty, and is safe for concurrent use.
type List struct {
	InFile []netip.Prefix // from routes.allow; not changed after the first use
	stored atomic.Pointer[[]netip.Prefix]
}

// Guard returns a guard that follows the list.
func (l *List) Guard() webhook.Guard {
	if len(l.InFile) > 0 {
		return webhook.Guard{Allowed: l.InFile}
	}
	return webhook.Guard{Added: func() []netip.Prefix {
		if stored := l.stored.Load(); stored != nil {
			return *stored
		}
		return nil
	}}
}

// A Config holds the dependencies of a Service. All fields are required.
type Config struct {
	DB     store.DB
	People *people.Service
	List   *List
	// Changed restarts the routes, so that none keeps a connection that is no longer allowed.
	Changed func(context.Context)
}

// A Service stores the allowed ranges, and keeps the List up to date. It is safe for concurrent use.
type Service struct {
	cfg     Config
	loading sync.Mutex // held during Load, so that the List ends up with the latest ranges
}

// New returns a Service, which needs Load.
func New(c Config) *Service { return &Service{cfg: c} }

// A Network is an allowed range.
type Network struct {
	Range netip.Prefix
	Added time.Time // zero for one from the configuration
}

func (s *Service) stored(ctx context.Context) ([]Network, error) {
	type row struct {
		text  string
		added time.Time
	}
	fields := func(r *row) []any { return []any{&r.text, store.UnixTime(&r.added)} }
	rows, err := store.Collect(store.ForAll(ctx), s.cfg.DB, fields, `SELECT network, created_at FROM local_network ORDER BY network`)
	if err != nil {
		return nil, outage.Wrap(err)
	}
	var all []Network
	for _, r := range rows {
		// A later release may know more addresses that must stay closed.
		if network, err := parse(r.text); err == nil {
			all = append(all, Network{network, r.added})
		}
	}
	return all, nil
}

// Load gives the List the stored ranges.
func (s *Service) Load(ctx context.Context) error {
	s.loading.Lock()
	defer s.loading.Unlock()
	all, err := s.stored(ctx)
	if err != nil {
		return err
	}
	var ranges []netip.Prefix
	for _, n := range all {
		ranges = append(ranges, n.Range)
	}
	s.cfg.List.stored.Store(&ranges)
	return nil
}

// A Status has the ranges in use.
type Status struct {
	Networks []Network
	InFile   bool // they are from the server's configuration
}

// Status returns the allowed ranges to an administrator.
func (s *Service) Status(ctx context.Context, a iam.Actor) (Status, error) {
	if err := a.MayAdminister(); err != nil {
		return Status{}, err
	}
	if len(s.cfg.List.InFile) == 0 {
		all, err := s.stored(ctx)
		return Status{Networks: all}, err
	}
	status := Status{InFile: true}
	for _, network := range s.cfg.List.InFile {
		status.Networks = append(status.Networks, Network{Range: network})
	}
	return status, nil
}

// Allow opens an address or a range to every organisation. It requires the same authorisation as taking the installation's keys.
func (s *Service) Allow(ctx context.Context, a iam.Actor, text string) error {
	if err := s.cfg.People.MayTakeKeys(ctx, a); err != nil {
		return err
	}
	if len(s.cfg.List.InFile) > 0 {
		return errInFile
	}
	network, err := parse(text)
	if err != nil {
		return err
	}
	return s.change(ctx, func(tx *store.Tx) error {
		all, err := store.Column[string](ctx, tx, `SELECT network FROM local_network`)
		switch {
		case err != nil:
			return err
		case slices.Contains(all, network.String()):
			return errs.E(errs.Conflict, "network %s is allowed already", network)
		case len(all) >= maxNetworks:
			return errs.E(errs.Exhausted, "a server allows at most %d networks; replace several with one larger range", maxNetworks)
		}
		const q = `INSERT INTO local_network (network, created_at) VALUES ($1, $2)`
		if err := store.Exec(ctx, tx, q, network.String(), time.Now().UnixMicro()); err != nil {
			return err
		}
		return a.Record(ctx, tx, "", "localnet.allow", network.String(), nil)
	})
}

// Withdraw closes a stored range again, even if the configuration's ranges override it. Routes to it stop, and their messages wait.
func (s *Service) Withdraw(ctx context.Context, a iam.Actor, network string) error {
	if err := a.MayAdminister(); err != nil {
		return err
	}
	return s.change(ctx, func(tx *store.Tx) error {
		tx.Raise(store.Urgent) // containment must work on a full disk
		deleted, err := store.Affected(ctx, tx, `DELETE FROM local_network WHERE network = $1`, network)
		switch {
		case err != nil:
			return err
		case deleted == 0 && len(s.cfg.List.InFile) > 0:
			return errInFile
		case deleted == 0:
			return errs.E(errs.NotFound, "that network is not among the allowed ones")
		}
		return a.Record(ctx, tx, "", "localnet.withdraw", network, nil)
	})
}

// change runs fn in a transaction. It loads the ranges even after an error, since a commit may succeed without an answer.
func (s *Service) change(ctx context.Context, fn func(*store.Tx) error) error {
	changeErr := s.cfg.DB.Update(store.ForAll(ctx), fn)
	ctx = context.WithoutCancel(ctx)
	loadErr := s.Load(ctx)
	s.cfg.Changed(ctx)
	return errors.Join(outage.Wrap(changeErr), loadErr)
}
