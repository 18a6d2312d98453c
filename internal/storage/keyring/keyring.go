// Package keyring keeps the keys that data is sealed with.
//
// A master key wraps one data key per organisation and one for the installation;
// the wrapped keys are in the database. Neither the database nor a stored message
// can be read without the master key, and deleting an organisation's data key makes
// everything sealed for it unreadable for good, in every copy that does not also
// hold an older wrapped key.
//
// The master key is a file, which a KeyService may lock. A rotation adds a key to that
// file and a generation to each data key. Nothing is ever taken away, so whatever was
// sealed still opens, and no step of a rotation can lose data.
//
// The package does not decide who may read. It does not protect against somebody who
// can read the database and unlock the master key.
package keyring

import (
	"context"
	"crypto/hkdf"
	"crypto/hmac"
	"crypto/sha256"
	"database/sql"
	"encoding/binary"
	"errors"
	"fmt"
	"hash"
	"io/fs"
	"sync"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

const (
	keySize      = 32
	installation = "installation" // the name of the data key that belongs to no organisation
)

// A Ring seals and opens with the keys of one installation. It may be used from
// any goroutine.
type Ring struct {
	db     store.DB
	master *Master
	macs   sync.Map // purpose → hashes with the key of MAC for it; the code names a few

	mu      sync.RWMutex // guards the fields below
	own     generations  // the installation's data key
	sealers map[auth.OrgID]*Sealer
	changes uint64 // how often an organisation's key was deleted or rotated
}

// Open is OpenWith for the master key in the folder dir, if no key service protects it.
func Open(ctx context.Context, dir string, db store.DB) (*Ring, error) {
	return OpenWith(ctx, NewMaster(dir, nil), db)
}

// OpenWith loads master, and the installation's key from db, and makes them if there
// is nothing yet. If db holds wrapped keys and the master key is missing or another
// one, it refuses: a new key could not open the data.
func OpenWith(ctx context.Context, master *Master, db store.DB) (*Ring, error) {
	wrapped, err := anyWrapped(ctx, db)
	if err != nil {
		return nil, fmt.Errorf("open keyring: %w", err)
	}
	if err := master.open(ctx, !wrapped); err != nil {
		return nil, fmt.Errorf("open keyring: %w", err)
	}
	r := &Ring{db: db, master: master, sealers: map[auth.OrgID]*Sealer{}}
	err = db.Update(store.ForAll(ctx), func(tx *store.Tx) error {
		r.own, err = r.unwrap(ctx, tx, installation)
		if !errors.Is(err, sql.ErrNoRows) {
			return err
		}
		r.own = generations(nil).withNew()
		return r.insert(ctx, tx, master.keys().newest(), installation, r.own)
	})
	if err != nil {
		return nil, fmt.Errorf("open keyring: installation key: %w", err)
	}
	return r, nil
}

// Inspect opens the installation's key as Open would, and changes nothing. The result opens the installation's secrets, and
// has no keys of organisations. It is nil if there is no key yet, or if a service protects the master key in dir.
func Inspect(ctx context.Context, tx *store.Tx, dir string) (*Ring, error) {
	wrapped, err := store.Column[[]byte](ctx, tx, `SELECT wrapped FROM data_key WHERE name = $1`, installation)
	if err != nil || len(wrapped) == 0 {
		return nil, err
	}
	r := &Ring{master: NewMaster(dir, nil)}
	if missing(r.master.path) {
		return nil, r.master.errMissing(fs.ErrNotExist)
	}
	if p, err := ReadProtection(dir); err != nil || p.Kind != File {
		return nil, err
	}
	if err := r.master.Load(ctx); err != nil {
		return nil, err
	}
	r.own, err = r.decrypt(installation, wrapped[0])
	if err != nil {
		return nil, err
	}
	return r, nil
}

// Master returns the master key.
func (r *Ring) Master() *Master { return r.master }

// ownKey returns the installation's data key.
func (r *Ring) ownKey() generations {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return r.own
}

func anyWrapped(ctx context.Context, db store.DB) (bool, error) {
	n, err := store.Value[int](store.ForAll(ctx), db, `SELECT COUNT(*) FROM data_key`)
	return n > 0, err
}

func orgKey(org auth.OrgID) string { return "org:" + string(org) }

// Create makes a data key for org in the caller's transaction, which must be store.ForAll.
func (r *Ring) Create(ctx context.Context, tx *store.Tx, org auth.OrgID) error {
	if err := r.create(ctx, tx, orgKey(org)); err != nil {
		if store.IsUnique(err) {
			return errs.E(errs.Conflict, "organisation %q has a data key already", org)
		}
		return fmt.Errorf("create data key: %w", err)
	}
	return nil
}

func (r *Ring) create(ctx context.Context, tx *store.Tx, name string) error {
	id, err := currentMaster(ctx, tx)
	if err != nil {
		return err
	}
	key := generations(nil).withNew()
	defer clear(key)
	return r.insert(ctx, tx, id, name, key)
}

// currentMaster returns the master key that wraps new data keys: the one that wraps the
// installation's. The file may have a newer one that has not reached every node yet.
// Reading the row also orders tx before or after a rotation.
func currentMaster(ctx context.Context, tx *store.Tx) (KeyID, error) {
	wrapped, err := store.Value[[]byte](ctx, tx, `SELECT wrapped FROM data_key WHERE name = $1`, installation)
	if err != nil {
		return 0, fmt.Errorf("read the installation's key: %w", err)
	}
	return wrappedWith(wrapped), nil
}

func (r *Ring) insert(ctx context.Context, tx *store.Tx, id KeyID, name string, key generations) error {
	wrapped, err := r.master.keys().encrypt(id, key, wrapContext(name))
	if err != nil {
		return fmt.Errorf("wrap key: %w", err)
	}
	const q = `INSERT INTO data_key (name, wrapped, created_at) VALUES ($1, $2, $3)`
	return store.Exec(ctx, tx, q, name, wrapped, time.Now().UnixMicro())
}

// wrapContext binds a wrapped key to its name, so that one row cannot be put in
// the place of another.
func wrapContext(name string) []byte { return []byte("keepmq data key 1\x00" + name) }

// unwrap returns the data key with that name, or sql.ErrNoRows.
func (r *Ring) unwrap(ctx context.Context, tx *store.Tx, name string) (generations, error) {
	wrapped, err := store.Value[[]byte](ctx, tx, `SELECT wrapped FROM data_key WHERE name = $1`, name)
	if err != nil {
		return nil, err
	}
	return r.decrypt(name, wrapped)
}

// ErrDamagedKey is in the error for a stored data key that does not open.
var ErrDamagedKey = errors.New("a data key is damaged")

func (r *Ring) decrypt(name string, wrapped []byte) (generations, error) {
	key, err := r.master.keys().aead.Decrypt(wrapped, wrapContext(name))
	if err != nil || !generations(key).valid() {
		message := "the master key " + r.master.path + " does not open the stored keys: " +
			"it is damaged or not the one of this data, or the database was changed; " +
			"put back the file or the database from your copy"
		return nil, errs.Wrap(errs.Unavailable, errors.Join(ErrDamagedKey, err), message)
	}
	return key, nil
}

// Delete shreds the data key of org in the caller's transaction. From the commit
// on nothing that was sealed for org can be opened, by Sealers in use neither.
func (r *Ring) Delete(ctx context.Context, tx *store.Tx, org auth.OrgID) error {
	n, err := store.Affected(ctx, tx, `DELETE FROM data_key WHERE name = $1`, orgKey(org))
	if err != nil {
		return fmt.Errorf("delete data key: %w", err)
	}
	if n == 0 {
		return errs.E(errs.NotFound, "organisation %q has no data key", org)
	}
	tx.OnCommit(func() { r.forget(org) })
	return nil
}

func (r *Ring) forget(org auth.OrgID) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.changes++
	if s := r.sealers[org]; s != nil {
		s.shred()
		delete(r.sealers, org)
	}
}

// Sealer returns what seals messages of org. There is one per organisation; it
// follows rotations, and stays good until the organisation's key is deleted.
func (r *Ring) Sealer(ctx context.Context, org auth.OrgID) (*Sealer, error) {
	const attempts = 100 // each one lost to a change of some organisation's key
	for range attempts {
		r.mu.RLock()
		s, changes := r.sealers[org], r.changes
		r.mu.RUnlock()
		if s != nil {
			return s, nil
		}
		key, err := store.Read(store.ForOrg(ctx, string(org)), r.db, func(tx *store.Tx) ([]byte, error) {
			return r.unwrap(ctx, tx, orgKey(org))
		})
		if errors.Is(err, sql.ErrNoRows) {
			return nil, errs.E(errs.NotFound, "organisation %q has no data key", org)
		}
		if err != nil {
			return nil, fmt.Errorf("open data key: %w", err)
		}
		fresh, err := newSealer(org, key)
		if err != nil {
			return nil, fmt.Errorf("open data key: %w", err)
		}
		if s, ok := r.keep(org, fresh, changes); ok {
			return s, nil
		}
	}
	return nil, errs.E(errs.Unavailable, "keys are being changed; try again")
}

// Loaded returns what Sealer does if that need not read the database, and otherwise nil.
func (r *Ring) Loaded(org auth.OrgID) *Sealer {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return r.sealers[org]
}

// LoadAll reads the keys of all organisations. Otherwise a transaction that opens a value may need a second connection to
// read its key, and the first requests after a start can take all connections and then wait for each other.
// A damaged key is left to whoever asks for it.
func (r *Ring) LoadAll(ctx context.Context) error {
	type row struct {
		name    string
		wrapped []byte
	}
	r.mu.RLock()
	changes := r.changes
	r.mu.RUnlock()
	all, err := store.Collect(store.ForAll(ctx), r.db, func(x *row) []any { return []any{&x.name, &x.wrapped} }, `SELECT name, wrapped FROM data_key`)
	if err != nil {
		return fmt.Errorf("read data keys: %w", err)
	}
	for _, x := range all {
		org, ok := orgOf(x.name)
		if !ok {
			continue
		}
		key, err := r.decrypt(x.name, x.wrapped)
		if err != nil {
			continue
		}
		s, err := newSealer(org, key)
		if err != nil {
			return fmt.Errorf("open data key: %w", err)
		}
		r.keep(org, s, changes)
	}
	return nil
}

// keep remembers s unless a key was changed since it was read, which may have
// been this one: then it has to be read again.
func (r *Ring) keep(org auth.OrgID, s *Sealer, changes uint64) (*Sealer, bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.changes != changes {
		return nil, false
	}
	if first := r.sealers[org]; first != nil {
		return first, true // one organisation, one counter
	}
	r.sealers[org] = s
	return s, true
}

// MAC returns a keyed hash of parts: HMAC-SHA256 under a key for that purpose
// alone. Where one part ends is hashed too. A rotation does not change the result, because
// stored hashes and names could not be made again.
func (r *Ring) MAC(purpose string, parts ...[]byte) []byte {
	ready := r.macsOf(purpose)
	h := ready.Get().(hash.Hash)
	var size [8]byte
	for _, p := range parts {
		binary.BigEndian.PutUint64(size[:], uint64(len(p)))
		h.Write(size[:])
		h.Write(p)
	}
	sum := h.Sum(nil)
	h.Reset()
	ready.Put(h)
	return sum
}

// macsOf returns hashes that have the key of a purpose. It is derived once: every
// client that connects with a token would have one made otherwise, and two or three hashes.
func (r *Ring) macsOf(purpose string) *sync.Pool {
	if ready, ok := r.macs.Load(purpose); ok {
		return ready.(*sync.Pool)
	}
	key, err := hkdf.Key(sha256.New, r.ownKey().oldest(), nil, "keepmq mac 1\x00"+purpose, keySize)
	if err != nil { // the length is constant and allowed
		panic(err)
	}
	ready := &sync.Pool{New: func() any { return hmac.New(sha256.New, key) }}
	r.macs.Store(purpose, ready)
	return ready
}
