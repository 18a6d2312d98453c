// Package usage remembers what organisations have used: connections, messages both
// ways, storage, and how long it took to keep a message.
//
// It reads counters that are there in any case, once a minute, and so costs a message
// nothing. Of an organisation it keeps a fixed number of rows: the last hour by minutes,
// the last day by quarters of an hour, the last month by quarters of a day. A crash loses
// a minute at most; what the store does not take is written with the next minute.
package usage

import (
	"context"
	"fmt"
	"iter"
	"log/slog"
	"sync"
	"time"

	"github.com/keepmq/keepmq/internal/base/background"
	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam/devices"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/engine"
	"github.com/keepmq/keepmq/internal/storage/store"
)

const (
	step   = time.Minute
	atOnce = 500 // organisations in one transaction
)

// Counters are what is counted of an organisation. Those of messages and bytes grow
// from the start of the server on; one can fall behind for a moment.
type Counters struct {
	Connections int64
	In, Out     int64 // messages from its clients, and to them
	Bytes       int64 // both ways
	Stored      int64 // bytes that are kept for clients now
}

// A Config is what a Service works with. All fields are required except Now.
type Config struct {
	DB      store.DB
	Devices *devices.Service // decides who may see what
	Log     *slog.Logger
	Now     func() time.Time // nil: time.Now
	// All returns the Counters of every organisation that has been active, One those of one.
	All func() iter.Seq2[auth.OrgID, Counters]
	One func(auth.OrgID) Counters
	// Synced counts how long it took to keep messages.
	Synced func() engine.Tally
}

// A Service is the history of the organisations of one store. Its methods may be called
// from any goroutine.
type Service struct {
	Config

	// Used by Run, and by Close after it.
	written map[auth.OrgID]Counters // of what is in the store
	synced  engine.Tally

	mu     sync.Mutex // guards recent
	recent map[auth.OrgID]*recent
}

// New returns the Service of c.DB.
func New(c Config) *Service {
	if c.Now == nil {
		c.Now = time.Now
	}
	return &Service{Config: c, written: map[auth.OrgID]Counters{}, recent: map[auth.OrgID]*recent{}}
}

// Run writes what each minute has brought when it is over, until ctx ends.
func (s *Service) Run(ctx context.Context) {
	var minute time.Time // the start of the one to write next
	background.Run(ctx, s.Log, background.Job{
		Do: func(ctx context.Context) error {
			defer s.forget()
			return s.write(ctx, minute)
		},
		Next: func(background.Result) time.Duration {
			now := s.Now()
			minute = now.Truncate(step)
			return minute.Add(step).Sub(now)
		},
		Failure: "cannot store usage; retrying",
	})
}

// Close writes what the present minute has brought, when Run has ended and nobody is
// connected any more.
func (s *Service) Close(ctx context.Context) error { return s.write(ctx, s.Now()) }

// write writes what was counted since it was called last as that of the minute of at.
func (s *Service) write(ctx context.Context, at time.Time) error {
	synced := s.Synced()
	keptIn := synced.Within(s.synced, 99).Microseconds()
	now, some := map[auth.OrgID]Counters{}, map[auth.OrgID]Point{}
	put := func() error {
		err := s.put(ctx, at, some)
		if err != nil {
			return err
		}
		for org := range some {
			s.written[org] = now[org]
		}
		clear(some)
		return nil
	}
	for org, c := range s.All() {
		before := s.written[org]
		c.In, c.Out, c.Bytes = max(c.In, before.In), max(c.Out, before.Out), max(c.Bytes, before.Bytes)
		p := Point{Connections: c.Connections, In: c.In - before.In, Out: c.Out - before.Out, Bytes: c.Bytes - before.Bytes, Stored: c.Stored}
		if p == (Point{}) {
			continue // which is what a missing row says
		}
		p.KeptIn = time.Duration(keptIn) * time.Microsecond
		now[org], some[org] = c, p
		if len(some) == atOnce {
			if err := put(); err != nil {
				return err
			}
		}
	}
	if err := put(); err != nil {
		return err
	}
	s.synced = synced
	return nil
}

// put adds to the parts of time in which at is.
func (s *Service) put(ctx context.Context, at time.Time, some map[auth.OrgID]Point) error {
	if len(some) == 0 {
		return nil
	}
	const q = `INSERT INTO history (org, width, slot, at, connections, received, sent, bytes, stored, kept_in)
		SELECT id, $2, $3, $4, $5, $6, $7, $8, $9, $10 ` + records.FromOrg + `
		ON CONFLICT (org, width, slot) DO UPDATE SET at = excluded.at, stored = excluded.stored,
			connections = CASE WHEN history.at = excluded.at AND history.connections > excluded.connections THEN history.connections ELSE excluded.connections END,
			kept_in = CASE WHEN history.at = excluded.at AND history.kept_in > excluded.kept_in THEN history.kept_in ELSE excluded.kept_in END,
			received = excluded.received + CASE WHEN history.at = excluded.at THEN history.received ELSE 0 END,
			sent = excluded.sent + CASE WHEN history.at = excluded.at THEN history.sent ELSE 0 END,
			bytes = excluded.bytes + CASE WHEN history.at = excluded.at THEN history.bytes ELSE 0 END`
	return outage.Wrap(s.DB.Update(store.ForAll(ctx), func(tx *store.Tx) error {
		for org, p := range some {
			for _, w := range spans {
				from := w.begin(at)
				if _, err := tx.ExecContext(ctx, q, org, w.width, from/w.width%w.parts, from, p.Connections, p.In, p.Out, p.Bytes, p.Stored, p.KeptIn.Microseconds()); err != nil {
					return fmt.Errorf("write history: %w", err)
				}
			}
		}
		return nil
	}))
}

// outage is what callers see when the store fails.
const outage errs.Outage = "usage is unavailable now; try again"
