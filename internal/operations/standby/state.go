// Package standby reads copies of a region's data: it checks them in a drill, and exports the data that only a
// former primary has. It starts no service, so nothing is delivered, forwarded or mailed.
package standby

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/cluster/replica"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/ota/artifact"
	"github.com/keepmq/keepmq/internal/ota/artifact/blob"
	"github.com/keepmq/keepmq/internal/storage/audit"
	"github.com/keepmq/keepmq/internal/storage/engine"
	"github.com/keepmq/keepmq/internal/storage/engine/embedded"
	"github.com/keepmq/keepmq/internal/storage/keyring"
	"github.com/keepmq/keepmq/internal/storage/store"
	"github.com/keepmq/keepmq/internal/storage/store/postgres"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

// A State is a copy of the control group's state, whose keys open the other groups.
type State struct {
	DB    store.DB
	Ring  *keyring.Ring
	Audit *audit.Log
	Blobs *blob.Store // the caller of Open sets it

	orgs    []auth.OrgID        // sorted
	unknown map[auth.OrgID]bool // organisations that have data, and are not in DB
}

// Open opens the keys and the audit log in db. It fails unless they belong to master.
func Open(ctx context.Context, master *keyring.Master, db store.DB) (*State, error) {
	used, err := store.Read(store.ForAll(ctx), db, func(tx *store.Tx) (bool, error) { return keyring.HasKeys(ctx, tx) })
	if err != nil {
		return nil, err
	}
	if !used {
		return nil, errs.E(errs.Conflict, "the database is empty, so it is not this installation's")
	}
	s := &State{DB: db, unknown: map[auth.OrgID]bool{}}
	if s.Ring, err = keyring.OpenWith(ctx, master, db); err != nil {
		return nil, err
	}
	if s.Audit, err = audit.Open(ctx, db, s.Ring); err != nil {
		return nil, err
	}
	s.orgs, err = store.Column[auth.OrgID](store.ForAll(ctx), db, records.AllOrgs)
	slices.Sort(s.orgs)
	return s, err
}

// inPostgres reports whether DB is outside the control group, and so reflects a different point in time.
func (s *State) inPostgres() bool {
	_, ok := s.DB.(*postgres.Server)
	return ok
}

// knows reports whether DB has an organisation, and notes it otherwise. Groups lag independently, so that is no damage.
func (s *State) knows(org auth.OrgID) bool {
	_, found := slices.BinarySearch(s.orgs, org)
	if !found {
		s.unknown[org] = true
	}
	return found
}

// notes describes the data that was left out because knows returned false.
func (s *State) notes() (all []string) {
	for _, org := range slices.Sorted(maps.Keys(s.unknown)) {
		all = append(all, fmt.Sprintf("The data of organisation %s was left out: it was deleted, or is newer than the registry.", org))
	}
	return all
}

// eachMessage decrypts the messages of a group, as embedded.ReadStored does. After a failure in one
// organisation, it continues with the others.
func (s *State) eachMessage(ctx context.Context, from *replica.Copy, visit func(*engine.SessionID, *engine.Message) error) error {
	partitions, failures := embedded.StoredPartitions(from.DB())
	for _, id := range partitions {
		org, _ := id.Split()
		if !s.knows(org) || ctx.Err() != nil {
			continue
		}
		sealer, err := s.Ring.Sealer(ctx, org)
		if err == nil {
			err = embedded.ReadStored(ctx, from.DB(), id, sealer, visit)
		}
		failures = errors.Join(failures, errs.While("the messages of organisation "+string(org), err))
	}
	return errors.Join(failures, ctx.Err())
}

// eachReading is eachMessage for the readings from a time on.
func (s *State) eachReading(ctx context.Context, from *replica.Copy, since time.Time, visit func(auth.OrgID, tsdb.Name, []tsdb.Point) error) error {
	history, err := tsdb.Open(tsdb.Options{Dir: from.Dir, Replica: from, Log: slog.New(slog.DiscardHandler),
		Sealer: func(ctx context.Context, org auth.OrgID) (tsdb.Sealer, error) { return s.Ring.Sealer(ctx, org) }})
	if err != nil {
		return err
	}
	defer history.Close()
	period := tsdb.Range{From: max(since.UnixMilli(), 0), To: math.MaxInt64}
	orgs, failures := history.Orgs()
	for _, org := range orgs {
		if !s.knows(org) || ctx.Err() != nil {
			continue
		}
		err := history.Scan(ctx, org, period, func(name tsdb.Name, points []tsdb.Point) error { return visit(org, name, points) })
		failures = errors.Join(failures, errs.While("the history of organisation "+string(org), err))
	}
	return errors.Join(failures, ctx.Err())
}

// files is artifact.FilesSince.
func (s *State) files(ctx context.Context, org auth.OrgID, since time.Time) (map[blob.Ref][]string, error) {
	return store.Read(store.ForOrg(ctx, string(org)), s.DB, func(tx *store.Tx) (map[blob.Ref][]string, error) {
		return artifact.FilesSince(ctx, tx, org, since)
	})
}
