package backup

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/operations/backup/archive"
	"github.com/keepmq/keepmq/internal/storage/engine"
	"github.com/keepmq/keepmq/internal/storage/store"
	"github.com/keepmq/keepmq/internal/storage/store/dump"
	"github.com/keepmq/keepmq/internal/storage/store/sqlite"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

// rowsPerPace is how many rows are read between two checks of the clock.
const rowsPerPace = 8

// A snapshot is the state of all stores at one moment. The SQL rows are spooled, because a transaction must not
// stay open during a slow upload. A goroutine spools them while the other stores are read.
type snapshot struct {
	time      time.Time
	messages  engine.Snapshot
	history   tsdb.Snapshot
	spool     *archive.Spool
	state     map[string]*spooledRows
	about     map[string]about // a part's Rows are valid once its rows are ready
	restoring []string         // the organisations that are only partly restored

	stop   context.CancelFunc // ends the goroutine
	ended  chan struct{}
	failed error // valid once ended is closed
}

// spooledRows are the SQL rows of one part.
type spooledRows struct {
	ready   chan struct{} // is closed when records is set
	records archive.Records
}

// takeSnapshot returns as soon as the moment is fixed. The caller closes the snapshot.
func (s *Service) takeSnapshot(ctx context.Context) (*snapshot, error) {
	spool := archive.NewSpool(s.Dir)
	ctx, stop := context.WithCancel(store.ForAll(ctx))
	n := &snapshot{spool: spool, state: map[string]*spooledRows{}, about: map[string]about{}, stop: stop, ended: make(chan struct{})}
	fixed := make(chan bool, 1)
	go func() {
		defer close(fixed)
		defer close(n.ended)
		n.failed = s.DB.View(ctx, func(tx *store.Tx) error {
			if !n.time.IsZero() {
				return errors.New("the connection to the database was lost; try again")
			}
			orgs, err := s.snapshotStores(ctx, tx, n)
			if err != nil {
				return err
			}
			fixed <- true
			return n.spoolRows(ctx, tx, s.schema, orgs)
		})
	}()
	if !<-fixed {
		n.close()
		return nil, n.failed
	}
	return n, nil
}

// snapshotStores takes the snapshots of all stores, and describes the parts. It returns the
// organisations in the order in which they are written, and last "" for the installation.
func (s *Service) snapshotStores(ctx context.Context, tx *store.Tx, n *snapshot) ([]string, error) {
	n.time = time.Now().UTC().Truncate(time.Millisecond)
	messages, resume, err := s.Engine.Snapshot()
	if err != nil {
		return nil, err
	}
	n.messages = messages
	orgs, err := records.OrgIDs(ctx, tx) // the first read fixes what tx sees
	if err == nil {
		n.history, err = s.Series.Snapshot()
	}
	inTime := resume() // also after an error
	if err != nil {
		return nil, err
	}
	if !inTime {
		return nil, errors.New("the database answered too slowly for a consistent backup; try again")
	}
	n.restoring, err = store.Column[string](ctx, tx, records.RestoringOrgs)
	if err != nil {
		return nil, err
	}
	slices.Sort(orgs)
	orgs = append(orgs, "")
	for _, org := range orgs {
		a := about{Installation: s.installation(), Format: s.Format, Schema: sqlite.Version(), Parts: len(orgs), Rows: map[string]int64{}}
		if org != "" {
			a.Name, err = records.OrgName(ctx, tx, auth.OrgID(org))
			if err != nil {
				return nil, err
			}
		}
		part := cmp.Or(org, archive.Installation)
		n.about[part] = a
		n.state[part] = &spooledRows{ready: make(chan struct{})}
	}
	return orgs, nil
}

// spoolRows reads the rows of each part, and checks that every row belongs to a part.
func (n *snapshot) spoolRows(ctx context.Context, tx *store.Tx, schema dump.Schema, orgs []string) error {
	missing, err := schema.Count(ctx, tx)
	if err != nil {
		return err
	}
	pace := pacer()
	for _, org := range orgs {
		part := cmp.Or(org, archive.Installation)
		counts := n.about[part].Rows
		n.state[part].records, err = n.spool.Keep(counting(schema.Rows(ctx, tx, org), counts, pace))
		if err != nil {
			return err
		}
		for table, count := range counts {
			missing[table] -= count
		}
		close(n.state[part].ready)
	}
	return balanced(missing)
}

// counting passes rows on at a pace, and counts them by table.
func counting(rows archive.Records, counts map[string]int64, pace func()) archive.Records {
	return func(add func(key, value []byte) error) error {
		var name string
		return rows(func(table, row []byte) error {
			if name != string(table) { // which, unlike the conversion below, does not allocate
				name = string(table)
			}
			counts[name]++
			if counts[name]%rowsPerPace == 1 {
				pace()
			}
			return add(table, row)
		})
	}
}

// rows returns the rows of a part. Reading them waits until they are spooled.
func (n *snapshot) rows(part string) archive.Records {
	return func(add func(key, value []byte) error) error {
		select {
		case <-n.state[part].ready:
		case <-n.ended:
			if n.failed != nil {
				return n.failed
			}
		}
		return n.state[part].records(add)
	}
}

// wait returns nil when all rows are spooled, and none is missing.
func (n *snapshot) wait() error {
	<-n.ended
	return n.failed
}

func (n *snapshot) close() {
	n.stop()
	<-n.ended
	if n.messages != nil {
		_ = n.messages.Close()
	}
	if n.history != nil {
		_ = n.history.Close()
	}
	_ = n.spool.Close()
}
