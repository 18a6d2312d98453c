package node

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/keepmq/keepmq/internal/base/background"
	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/cluster"
	"github.com/keepmq/keepmq/internal/operations/standby"
	"github.com/keepmq/keepmq/internal/server/config"
	"github.com/keepmq/keepmq/internal/storage/store"
	"github.com/keepmq/keepmq/internal/storage/store/postgres"
)

// The operator replicates PostgreSQL, and fails it over. KeepMQ only checks the result.
const (
	// replicaWait is how far the database's replica may be behind in a drill or a rotation.
	replicaWait = 30 * time.Second
	// heartbeatEvery bounds how much too early promote may report the time up to which an idle database is complete.
	heartbeatEvery = 2 * time.Second
)

func findServers(ctx context.Context, c config.Config) (*postgres.Servers, error) {
	where, err := database(c.Store)
	if err != nil {
		return nil, err
	}
	return postgres.FindServers(ctx, where)
}

// checkTakeover implements cluster.Config.CheckTakeover.
func (m *Member) checkTakeover(ctx context.Context, planned bool) (time.Time, error) {
	if m.config.Store.Driver != config.Postgres {
		return time.Time{}, nil
	}
	servers, err := findServers(ctx, m.config)
	if err != nil {
		return time.Time{}, err
	}
	defer servers.Close()
	switch {
	case servers.Writable == nil && planned:
		return time.Time{}, errs.E(errs.Conflict, "only the database's replica %s answers; the database URL must also name the writable server", servers.Replica.Name)
	case servers.Writable == nil:
		return time.Time{}, errs.E(errs.Conflict, "only the database's replica %s answers; promote it first, with pg_ctl promote", servers.Replica.Name)
	case planned && !servers.Writable.Led:
		return time.Time{}, errOtherDatabase(servers.Writable)
	}
	return m.completeUntil(ctx, servers.Writable)
}

func errOtherDatabase(s *postgres.Server) error {
	return errs.E(errs.Conflict, "the primary does not use the database server %s; give both regions the same hosts in the database URL", s.Name)
}

// completeUntil returns the time of the last commit that a server provably has. It fails if the database is not this installation's.
func (m *Member) completeUntil(ctx context.Context, s *postgres.Server) (time.Time, error) {
	state, err := standby.Open(ctx, m.folder.master(m.config), s)
	if err != nil {
		return time.Time{}, errs.While("the database on "+s.Name, err)
	}
	if s.Led {
		return time.Now(), nil
	}
	_, audited, err := state.Audit.Newest(ctx)
	if err != nil {
		return time.Time{}, err
	}
	replayed, err := s.Replayed(ctx)
	if replayed.After(audited) {
		return replayed, err
	}
	return audited, err
}

// drillPostgres checks the database's replication, and calls check with the server that would take over.
func (m *Member) drillPostgres(ctx context.Context, r *cluster.DrillReport, check func(store.DB) error) error {
	servers, err := findServers(ctx, m.config)
	if err != nil {
		return err
	}
	defer servers.Close()
	serving := m.cluster.Status().Groups[cluster.Control].Leader != 0
	switch {
	case servers.Writable == nil:
		r.Notes = append(r.Notes, "No writable database server answers, so it is unknown whether the replica follows. A switch would be refused.")
	case serving && !servers.Writable.Led:
		return errOtherDatabase(servers.Writable)
	case servers.Replica != nil:
		waiting, cancel := context.WithTimeout(ctx, replicaWait)
		defer cancel()
		if err := servers.AwaitReplica(waiting); err != nil {
			return err
		}
	case serving:
		return errors.Join(errors.New("the database has no replica that answers; set up streaming replication, and add its host to the database URL"), servers.Failures)
	default:
		r.Notes = append(r.Notes, "The database has no replica that answers.")
	}
	server := cmp.Or(servers.Replica, servers.Writable)
	complete, err := m.completeUntil(ctx, server)
	if err != nil {
		return err
	}
	if err := check(server); err != nil {
		return err
	}
	if complete.Before(r.Control) {
		r.Control = complete
	}
	return nil
}

// awaitDatabaseReplica keeps a rotation from using a key that a promoted database would lack. It cannot
// wait for a replica that the URL does not name.
func (t *controlTerm) awaitDatabaseReplica(ctx context.Context) error {
	if t.config.Store.Driver != config.Postgres || !t.HasStandby() {
		return nil
	}
	servers, err := findServers(ctx, t.config)
	if err != nil {
		return err
	}
	defer servers.Close()
	if servers.Writable == nil || servers.Replica == nil {
		return errs.While("a host in the database URL does not answer; start it, or remove it there", servers.Failures)
	}
	ctx, cancel := context.WithTimeout(ctx, replicaWait)
	defer cancel()
	return servers.AwaitReplica(ctx)
}

// sendHeartbeats writes heartbeats that show up to when the database's replica is complete. It does so while there is a standby, until ctx ends.
func (t *controlTerm) sendHeartbeats(ctx context.Context) {
	db, ok := t.db.(*postgres.DB)
	if !ok {
		return
	}
	background.Every(ctx, heartbeatEvery, func() {
		if t.HasStandby() {
			_ = db.Heartbeat(ctx) // without it, promote reports an earlier time
		}
	})
}
