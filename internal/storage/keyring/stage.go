package keyring

import (
	"context"
	"crypto/hmac"
	"errors"
	"slices"

	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// Staged holds generations of organisations' keys that are stored and can open data, but do not seal yet. A rotation
// that is given them makes them the newest. In between, a replica of the database can catch up, so that no replica of
// another store gets data before its key. A generation that stays staged does no harm.
type Staged map[string][]byte

// Clear wipes the keys.
func (s Staged) Clear() {
	for _, generation := range s {
		clear(generation)
	}
}

// rotated returns a copy of the key with that name, with the staged generation in front, or else a new one.
func (s Staged) rotated(name string, key generations) generations {
	if !key.has(s[name]) {
		return key.withNew()
	}
	next := append(make(generations, 0, len(key)), s[name]...)
	for generation := range key.all() {
		if !hmac.Equal(generation, s[name]) {
			next = append(next, generation...)
		}
	}
	return next
}

// StageAll prepares RotateAll with the same master key. The installation's key needs no stage, because it seals
// nothing that is replicated apart from the database. tx must be store.ForAll.
func (r *Ring) StageAll(ctx context.Context, tx *store.Tx, id KeyID) (Staged, error) {
	names, err := store.Column[string](ctx, tx, `SELECT name FROM data_key WHERE name LIKE $1 ORDER BY name`, orgKey("%"))
	if err != nil {
		return nil, err
	}
	staged := Staged{}
	for _, name := range names {
		key, err := r.unwrap(ctx, tx, name)
		if errors.Is(err, ErrDamagedKey) {
			continue // RotateAll reports it
		}
		if err != nil {
			return nil, err
		}
		staged[name], err = r.stage(ctx, tx, id, name, key)
		if err != nil {
			return nil, err
		}
	}
	return staged, nil
}

// StageOrg prepares RotateOrg. tx must be store.ForAll.
func (r *Ring) StageOrg(ctx context.Context, tx *store.Tx, org auth.OrgID) (Staged, error) {
	id, key, err := r.keyToRotate(ctx, tx, org, nil)
	if err != nil {
		return nil, err
	}
	generation, err := r.stage(ctx, tx, id, orgKey(org), key)
	return Staged{orgKey(org): generation}, err
}

// stage stores a new generation behind the one that seals, and returns it. It wipes key.
func (r *Ring) stage(ctx context.Context, tx *store.Tx, id KeyID, name string, key generations) ([]byte, error) {
	defer clear(key)
	generation := generations(nil).withNew()
	longer := slices.Concat(key[:keySize], generation, key[keySize:])
	defer clear(longer)
	wrapped, err := r.master.keys().encrypt(id, longer, wrapContext(name))
	if err != nil {
		return nil, err
	}
	return generation, store.Exec(ctx, tx, `UPDATE data_key SET wrapped = $2 WHERE name = $1`, name, wrapped)
}
