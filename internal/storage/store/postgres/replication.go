package postgres

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/sleep"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// emptyCommit changes no row, but has a commit record with a time, which replicas replay.
const emptyCommit = `SELECT pg_current_xact_id()::text`

// Heartbeat commits an empty transaction, so that Server.Replayed advances while nothing changes.
func (db *DB) Heartbeat(ctx context.Context) error {
	_, err := db.read.ExecContext(ctx, emptyCommit)
	return explain(err)
}

// A Server is one of the hosts in a database URL. It is a store.DB that only reads, even in
// Update, and so does not take the database from its holder.
type Server struct {
	store.KeyHolder
	store.ChangeFeed
	store.SharedCommits
	Name string // host and port
	Led  bool   // the leader of a cluster holds the database on this very server

	db      *sql.DB
	replica bool
	started time.Time // tells servers apart that have several names
}

// Servers are the hosts of a database URL.
type Servers struct {
	Writable *Server // nil: none answers
	Replica  *Server // the first that answers, or nil
	Failures error   // of the hosts that cannot be used
}

// FindServers asks every host in the URL for its role. It fails if none answers, or if two are
// writable: they have diverged then, and nodes might choose either.
func FindServers(ctx context.Context, c Config) (*Servers, error) {
	app, err := parse(c.DSN)
	if err != nil {
		return nil, err
	}
	hosts := append([]*pgconn.FallbackConfig{{Host: app.Host, Port: app.Port, TLSConfig: app.TLSConfig}}, app.Fallbacks...)
	found := &Servers{}
	for _, host := range hosts {
		s := newServer(app, host)
		err := s.readRole(ctx)
		switch {
		case err != nil:
			found.Failures = errors.Join(found.Failures, fmt.Errorf("%s: %w", s.Name, explain(err)), s.Close())
		case s.replica && found.Replica == nil:
			found.Replica = s
		case !s.replica && found.Writable == nil:
			found.Writable = s
		case !s.replica && !s.started.Equal(found.Writable.started):
			err := errs.E(errs.Conflict, "the database servers %s and %s are both writable; stop the outdated one", found.Writable.Name, s.Name)
			return nil, errors.Join(err, s.Close(), found.Close())
		default:
			_ = s.Close() // it has only read
		}
	}
	if found.Writable == nil && found.Replica == nil {
		return nil, found.Failures
	}
	return found, nil
}

func newServer(app *pgx.ConnConfig, host *pgconn.FallbackConfig) *Server {
	c := app.Copy()
	c.Host, c.Port, c.TLSConfig = host.Host, host.Port, host.TLSConfig
	c.Fallbacks, c.ValidateConnect = nil, nil
	return &Server{Name: net.JoinHostPort(host.Host, fmt.Sprint(host.Port)), db: pool(c, readers)}
}

func (s *Server) readRole(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	if err := check(ctx, s.db); err != nil {
		return err
	}
	// Advisory locks are not replicated, so a promoted copy does not have the leader's.
	const q = `SELECT pg_is_in_recovery(), pg_postmaster_start_time(), EXISTS (
		SELECT 1 FROM pg_locks l JOIN pg_stat_activity a ON a.pid = l.pid
		WHERE l.locktype = 'advisory' AND l.granted AND a.datname = current_database() AND a.application_name LIKE '` + leaderPrefix + `%')`
	return s.db.QueryRowContext(ctx, q).Scan(&s.replica, &s.started, &s.Led)
}

// AwaitReplica commits an empty transaction on Writable, and waits until Replica has it or ctx ends.
// Their positions alone would also be equal if replication had broken while nothing changed.
func (s *Servers) AwaitReplica(ctx context.Context) error {
	var id string
	if err := s.Writable.db.QueryRowContext(ctx, emptyCommit).Scan(&id); err != nil {
		return explain(err)
	}
	const q = `SELECT pg_visible_in_snapshot($1::text::xid8, pg_current_snapshot())`
	for sleep.For(ctx, pauseBetween/10) {
		var arrived bool
		err := s.Replica.db.QueryRowContext(ctx, q, id).Scan(&arrived)
		if arrived || err != nil && ctx.Err() == nil {
			return explain(err)
		}
	}
	return errs.E(errs.Unavailable, "the database's replica %s does not follow %s, or is far behind; check its log", s.Replica.Name, s.Writable.Name)
}

// Close closes both servers.
func (s *Servers) Close() (err error) {
	for _, server := range []*Server{s.Writable, s.Replica} {
		if server != nil {
			err = errors.Join(err, server.Close())
		}
	}
	return err
}

// Replayed returns the commit time of the last transaction that the server received as a replica. A
// promoted server knows that time until it restarts. The result is zero if it is unknown.
func (s *Server) Replayed(ctx context.Context) (time.Time, error) {
	var at sql.NullTime
	err := s.db.QueryRowContext(ctx, `SELECT pg_last_xact_replay_timestamp()`).Scan(&at)
	return at.Time, explain(err)
}

// View implements store.DB.
func (s *Server) View(ctx context.Context, fn func(*store.Tx) error) error {
	scope := setting(ctx)
	if scope == "" {
		return errNoScope
	}
	opts := &sql.TxOptions{Isolation: sql.LevelRepeatableRead, ReadOnly: true}
	return explain(store.Transact(ctx, s.db, opts, func(tx *store.Tx) error {
		if _, err := tx.ExecContext(ctx, `SELECT set_config('keepmq.org', $1, TRUE)`, scope); err != nil {
			return err
		}
		return s.WithKeys(fn)(tx)
	}))
}

// Update is View. It serves callers that write only what is missing.
func (s *Server) Update(ctx context.Context, fn func(*store.Tx) error) error { return s.View(ctx, fn) }

// Close implements store.DB.
func (s *Server) Close() error { return s.db.Close() }
