package embedded

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"
)

// A Follower keeps the sessions of a Replica in memory while another node leads, so that Open need not read them.
//
// It loads the followedRecords from a snapshot, in the background, and then passes the leader's changes of such records
// to the same loaders. It never writes. Whatever depends on other records or on the time is left to finishLoad.
//
// Invariant: its mirror, together with the changes that wait in it, has exactly the followedRecords of the store.
// At a change that it cannot follow, it drops the mirror and loads another. Without a loaded one, Open reads the store.
//
//	the replica opens    snapshot; loading begins
//	d1 subscribes        the change waits
//	                     loading ends
//	d2 connects          both changes are made in memory
//	an import begins     its records come in any order, so the mirror is dropped
//	the import ends      snapshot; loading begins
type Follower struct {
	db  *pebble.DB
	log *slog.Logger

	mu     sync.Mutex // guards mirror
	mirror *mirror    // nil: none
}

// A mirror is an engine that never starts, and whose batch keeps nothing.
type mirror struct {
	l       *loop
	waiting []change
	cancel  context.CancelFunc
	loaded  chan struct{} // until it is closed, l and err belong to the goroutine that loads
	err     error
}

// A change is one entry of a batch. The value of a range deletion is its end.
type change struct {
	kind       pebble.InternalKeyKind
	key, value []byte
	loader     *loader
}

// NewFollower begins to load the sessions in db. Call Reset before closing db.
func NewFollower(db *pebble.DB, log *slog.Logger) *Follower {
	f := &Follower{db: db, log: log}
	f.start()
	return f
}

// Applied processes a batch that was just applied to the store. The store must not change until it returns.
func (f *Follower) Applied(b *pebble.Batch) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.mirror != nil {
		err := f.mirror.follow(b)
		if err == nil {
			return
		}
		// This is no sign of damage: release 2164bd56 writes a moved subscription before its session. Loading finds real damage.
		f.log.Info("a replica loads its sessions again")
		f.drop()
	}
	f.start()
}

// Reset drops the sessions, and returns when the store is no longer read. The next Applied loads them again.
func (f *Follower) Reset() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.drop()
}

// handOver moves the sessions to an engine that is being opened. It reports false if they are not loaded.
func (f *Follower) handOver(e *Engine) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	defer f.drop()
	m := f.mirror
	if m == nil || m.isLoading() || m.err != nil {
		return false
	}
	if err := m.catchUp(); err != nil {
		return false
	}
	for id, v := range m.l.e.orgs.Range {
		o := v.(*org)
		o.e = e
		o.limits.Store(&e.defaults)
		e.orgs.Store(id, o)
	}
	return true
}

// start begins to load a mirror, unless an import is under way.
func (f *Follower) start() {
	importing := func(parsedKey, []byte) error { return errImporting() }
	if err := eachIn(context.Background(), f.db, kindKey(nil, keyImport), importing); err != nil {
		return
	}
	ctx, cancel := context.WithCancel(context.Background())
	l := &loop{e: &Engine{loaded: new(atomic.Uint64)}, building: new(batch)}
	m := &mirror{l: l, cancel: cancel, loaded: make(chan struct{})}
	f.mirror = m
	snapshot := f.db.NewSnapshot()
	go func() {
		defer close(m.loaded)
		err := l.loadRecords(ctx, snapshot, followedRecords, nil)
		m.err = errors.Join(err, snapshot.Close())
		if m.err != nil && ctx.Err() == nil {
			f.log.Warn("a replica cannot load its sessions; it tries again when it is elected", "err", m.err)
		}
	}()
}

func (f *Follower) drop() {
	if f.mirror == nil {
		return
	}
	f.mirror.cancel()
	<-f.mirror.loaded
	f.mirror = nil
}

func (m *mirror) isLoading() bool {
	select {
	case <-m.loaded:
		return false
	default:
		return true
	}
}

// follow makes the changes of a batch, or lets them wait. After an error the mirror is of no use.
func (m *mirror) follow(b *pebble.Batch) error {
	if m.isLoading() {
		return eachFollowedChange(b, func(c change) error {
			c.key, c.value = slices.Clone(c.key), slices.Clone(c.value)
			m.waiting = append(m.waiting, c)
			return nil
		})
	}
	if m.err != nil {
		return nil //nolint:nilerr // loading again for every batch would fail the same way
	}
	if err := m.catchUp(); err != nil {
		return err
	}
	return eachFollowedChange(b, m.apply)
}

// catchUp makes the changes that have waited.
func (m *mirror) catchUp() error {
	for _, c := range m.waiting {
		if err := m.apply(c); err != nil {
			return err
		}
	}
	m.waiting = nil
	return nil
}

// eachFollowedChange calls fn with a batch's changes of followedRecords. No range deletion has keys of two kinds.
func eachFollowedChange(b *pebble.Batch, fn func(change) error) error {
	entries := b.Reader()
	for {
		kind, key, value, ok, err := entries.Next()
		if !ok {
			return err
		}
		if len(key) < 2 || key[0] != keyVersion {
			continue
		}
		if key[1] == keyImport && kind == pebble.InternalKeyKindSet {
			return errors.New("an organisation is being restored")
		}
		i := slices.IndexFunc(followedRecords, func(records loader) bool { return records.kind == key[1] })
		if i < 0 {
			continue
		}
		if err := fn(change{kind, key, value, &followedRecords[i]}); err != nil {
			return err
		}
	}
}

func (m *mirror) apply(c change) error {
	k, err := parseKey(c.key)
	isRange := c.kind == pebble.InternalKeyKindRangeDelete
	switch {
	case isRange && slices.Equal(c.key, orgKey(nil, k.kind, k.org)):
		return m.checkEmpty(k)
	case err != nil:
		return err
	case isRange && k.kind == keySub:
		return m.l.checkUnloaded(k)
	case c.kind == pebble.InternalKeyKindSet:
		return c.loader.load(m.l, k, c.value)
	case c.kind == pebble.InternalKeyKindDelete:
		return c.loader.unload(m.l, k)
	}
	return fmt.Errorf("%w: unexpected %v", errRecord, c.kind)
}

// checkEmpty checks the deletion of an organisation. Its sessions and wills must have been deleted one by one before.
func (m *mirror) checkEmpty(k parsedKey) error {
	o, err := m.l.e.org(k.org)
	if err != nil {
		return err
	}
	if len(o.sessions) > 0 || len(o.wills) > 0 {
		return fmt.Errorf("%w: an organisation is deleted with its sessions", errRecord)
	}
	return nil
}
