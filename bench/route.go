package main

import (
	"bytes"
	"context"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/keepmq/keepmq/internal/storage/store/postgres/pgtest"
)

// The route row: 2,000 devices send five-field JSON events with QoS 1 while the route is paused.
const (
	routedDevices  = 2000
	routedChannels = 5
	routedEvents   = 40 // of each device in one round

	routeName    = "KeepMQ"
	copyName     = "bare COPY"
	postgresPort = 18432
)

// routeRow compares the rate at which a route writes its backlog to PostgreSQL with that of
// one COPY of the same rows into the same table. Both use TLS, and wait for the disk.
func routeRow(ctx context.Context, b *bench, r *Result) error {
	r.Peers = []string{routeName, copyName}
	return b.each(ctx, r, func(p Peer) bool { return p.Name() == keepmq{}.Name() }, func(p Peer) error {
		dir, remove, err := tempDir("postgres")
		if err != nil {
			return err
		}
		defer remove()
		database, err := pgtest.ServeTLS(postgresPort, filepath.Join(dir, "ca.pem"), "fsync = on", "full_page_writes = on", "shared_buffers = 128MB")
		if err != nil {
			return err
		}
		return b.fresh(ctx, p, allowLoopbackRoutes, func(broker *Broker) error {
			return b.routeRounds(ctx, r, &router{Broker: broker, database: database})
		})
	})
}

// A router is a broker with a route to PostgreSQL.
type router struct {
	*Broker
	database pgtest.TLSServer
	c        *client
	conn     *pgconn.PgConn
	path     string // of the route in the API
}

func (b *bench) routeRounds(ctx context.Context, r *Result, k *router) error {
	if err := k.connect(ctx); err != nil {
		return err
	}
	defer k.conn.Close(ctx) //nolint:errcheck // the measuring is over
	defer closeAll([]*client{k.c})
	for _, layout := range []struct {
		name string
		rows int64
	}{{"raw", 1}, {"readings", routedChannels}} {
		if err := k.create(ctx, layout.name); err != nil {
			return err
		}
		rows := routedDevices * routedEvents * layout.rows
		for range b.rounds {
			routed, err := k.route(ctx, layout.name)
			if err != nil {
				return err
			}
			copied, err := k.copy(ctx, layout.name, rows)
			if err != nil {
				return err
			}
			r.add("rows per second, "+layout.name, routeName, float64(rows)/routed.Seconds())
			r.add("rows per second, "+layout.name, copyName, float64(rows)/copied.Seconds())
		}
		if err := k.api.call(ctx, http.MethodDelete, k.path, nil, nil); err != nil {
			return err
		}
	}
	return nil
}

// connect makes a database, and connects to it and to the broker.
func (k *router) connect(ctx context.Context) error {
	admin, err := pgconn.Connect(ctx, fmt.Sprintf("host=%s port=%d user=%s dbname=postgres", k.database.Dir, postgresPort, pgtest.Super))
	if err != nil {
		return err
	}
	defer admin.Close(ctx) //nolint:errcheck // its work is done
	if err := admin.Exec(ctx, "CREATE DATABASE bench OWNER "+pgtest.Role).Close(); err != nil {
		return err
	}
	if err := admin.Exec(ctx, "GRANT pg_checkpoint TO "+pgtest.Role).Close(); err != nil {
		return err
	}
	k.conn, err = pgconn.Connect(ctx, fmt.Sprintf("host=localhost port=%d user=%s password='%s' dbname=bench sslmode=verify-full sslrootcert=%s",
		postgresPort, pgtest.Role, pgtest.Password, k.database.CAFile))
	if err != nil {
		return err
	}
	k.c, err = k.dial(ctx, 0, "site", true)
	return err
}

// create makes a route, and waits until that has made its table. Both are named after the layout.
func (k *router) create(ctx context.Context, layout string) error {
	ca, err := os.ReadFile(k.database.CAFile)
	if err != nil {
		return err
	}
	route := map[string]string{
		"name": layout, "from": "site/#", "to": fmt.Sprintf("postgres://localhost:%d/bench", postgresPort), "table": layout, "layout": layout,
		"username": pgtest.Role, "password": pgtest.Password, "ca": string(ca),
	}
	k.path = "/orgs/" + k.org + "/routes/" + layout
	if err := k.api.post(ctx, "/orgs/"+k.org+"/routes", route, new(any)); err != nil {
		return err
	}
	return k.await(ctx, func(s routeStatus) bool { return s.State == "running" })
}

type routeStatus struct {
	State, Error string
	Lag          int64
}

func (k *router) await(ctx context.Context, reached func(routeStatus) bool) error {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	for {
		var route struct{ Status routeStatus }
		if err := k.api.call(ctx, http.MethodGet, k.path, nil, &route); err != nil {
			return err
		}
		if route.Status.Error != "" {
			return fmt.Errorf("the route fails: %s", route.Status.Error)
		}
		if reached(route.Status) {
			return nil
		}
		// Each status request takes processor time from the route, so poll rarely while the backlog is large.
		if err := pause(ctx, max(10*time.Millisecond, time.Duration(route.Status.Lag)*2*time.Microsecond)); err != nil {
			return err
		}
	}
}

// route fills the backlog, and returns how long the route takes to connect and deliver it.
func (k *router) route(ctx context.Context, table string) (time.Duration, error) {
	if err := k.api.post(ctx, k.path+"/pause", nil, new(any)); err != nil {
		return 0, err
	}
	if err := k.await(ctx, func(s routeStatus) bool { return s.State == "paused" }); err != nil {
		return 0, err
	}
	if err := sendWalks(ctx, k, 0, routedDevices, routedChannels, routedEvents, 25*time.Millisecond); err != nil {
		return 0, err
	}
	if err := k.empty(ctx, table); err != nil {
		return 0, err
	}
	start := time.Now()
	if err := k.api.post(ctx, k.path+"/resume", nil, new(any)); err != nil {
		return 0, err
	}
	err := k.await(ctx, func(s routeStatus) bool { return s.State == "running" && s.Lag == 0 })
	return time.Since(start), err
}

// copy takes the rows that the route has written, and returns how long COPY takes to write them again.
func (k *router) copy(ctx context.Context, table string, want int64) (time.Duration, error) {
	var rows bytes.Buffer
	tag, err := k.conn.CopyTo(ctx, &rows, "COPY "+table+" TO STDOUT")
	if err != nil {
		return 0, err
	}
	if tag.RowsAffected() != want {
		return 0, fmt.Errorf("the route has written %d rows instead of %d", tag.RowsAffected(), want)
	}
	if err := k.empty(ctx, table); err != nil {
		return 0, err
	}
	start := time.Now()
	_, err = k.conn.CopyFrom(ctx, &rows, "COPY "+table+" FROM STDIN")
	return time.Since(start), err
}

func (k *router) empty(ctx context.Context, table string) error {
	if err := k.conn.Exec(ctx, "TRUNCATE "+table).Close(); err != nil {
		return err
	}
	return k.conn.Exec(ctx, "CHECKPOINT").Close()
}

func (k *router) send(_ context.Context, events []event) error {
	return publishEvents(k.c, "site/hall/d%d/data", events)
}

// settle does nothing, because an acknowledged event is already in the backlog.
func (k *router) settle(context.Context, event) error { return nil }
