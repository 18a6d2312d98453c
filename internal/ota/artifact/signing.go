package artifact

import (
	"context"
	"crypto/ed25519"
	"slices"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/ota/artifact/tuf"
	"github.com/keepmq/keepmq/internal/storage/store"
)

const (
	resignAfter = time.Hour
	maxRoots    = 100
	maxRootSize = 16_000
	restoreLead = 24 * time.Hour
	keyPurpose  = "artifact signing key 1"
	selectRoots = `SELECT metadata FROM artifact_root WHERE org = $1 ORDER BY version`
)

var errUnsigned = errs.E(errs.NotFound, "this organisation's artifacts are not signed yet; an owner can turn on signing with keepmq artifact root create")

// signed is cached metadata. It is current while the stored version is the same.
type signed struct {
	tuf.Proof
	version int64
	at      time.Time
}

// outdate raises the version of the metadata. The version follows the clock, so that
// clients do not take a restored server for a rollback attack. It gets ahead of the clock
// when changes come faster than one a second, and a restored machine's clock may be late.
// So after a restore it starts restoreLead ahead.
func (s *Service) outdate(ctx context.Context, tx *store.Tx, org auth.OrgID) error {
	least := max(s.Now().Unix(), s.Restored(org).Add(restoreLead).Unix())
	return store.Exec(ctx, tx, `UPDATE artifact_signer SET version = CASE WHEN version < $2 THEN $2 ELSE version + 1 END WHERE org = $1`, org, least)
}

// Reload forgets the signatures of an organisation that was restored.
func (s *Service) Reload(org auth.OrgID) {
	t := s.tenant(org)
	t.signing.Lock()
	defer t.signing.Unlock()
	t.signed = signed{}
}

// Proof returns the signed metadata.
func (s *Service) Proof(ctx context.Context, a iam.Actor, org auth.OrgID) (tuf.Proof, error) {
	if err := s.mayList(ctx, a, org); err != nil {
		return tuf.Proof{}, err
	}
	return s.Metadata(ctx, org)
}

// Metadata is Proof for a device or a token that the caller has authenticated.
func (s *Service) Metadata(ctx context.Context, org auth.OrgID) (tuf.Proof, error) {
	t := s.tenant(org)
	t.signing.Lock()
	defer t.signing.Unlock()
	var version []int64
	err := s.view(ctx, org, func(tx *store.Tx) (err error) {
		version, err = store.Column[int64](ctx, tx, `SELECT version FROM artifact_signer WHERE org = $1 AND EXISTS (SELECT 1 FROM artifact_root WHERE org = $1)`, org)
		return err
	})
	if err != nil {
		return tuf.Proof{}, err
	}
	if len(version) == 0 {
		return tuf.Proof{}, errUnsigned
	}
	if version[0] != t.signed.version || s.Now().Sub(t.signed.at).Abs() > resignAfter {
		fresh, err := s.sign(ctx, org)
		if err != nil {
			return tuf.Proof{}, err
		}
		t.signed = fresh
	}
	return t.signed.Proof, nil
}

func (s *Service) sign(ctx context.Context, org auth.OrgID) (out signed, err error) {
	sealer, err := s.Ring.Sealer(ctx, org)
	if err != nil {
		return out, err
	}
	var key []byte
	var files []tuf.Target
	err = s.update(ctx, org, func(tx *store.Tx) (err error) {
		out.Roots, err = store.Column[string](ctx, tx, selectRoots, org)
		if err != nil {
			return err
		}
		if len(out.Roots) == 0 {
			return errUnsigned
		}
		files, err = store.Collect(ctx, tx, func(f *tuf.Target) []any { return []any{&f.Name, &f.Version, &f.Size, &f.SHA256} },
			`SELECT name, version, size, sha256 FROM artifact WHERE org = $1 AND state = 'available'`, org)
		if err != nil {
			return err
		}
		if err := s.outdate(ctx, tx, org); err != nil {
			return err
		}
		return tx.QueryRowContext(ctx, `SELECT online_key, version FROM artifact_signer WHERE org = $1`, org).Scan(&key, &out.version)
	})
	if err == nil {
		key, err = sealer.Open(nil, key, []byte(keyPurpose))
	}
	out.at = s.Now()
	if err == nil {
		out.Proof, err = tuf.Sign(out.Roots, key, out.version, out.at, files)
	}
	return out, err
}

// NewKey creates the next online key. The key is used for signing once AddRoots gets a root that names it.
func (s *Service) NewKey(ctx context.Context, a iam.Actor, org auth.OrgID) (ed25519.PublicKey, error) {
	if err := s.May(ctx, a, org, rbac.OrgWrite); err != nil {
		return nil, err
	}
	sealer, err := s.Ring.Sealer(ctx, org)
	if err != nil {
		return nil, err
	}
	public, private, err := ed25519.GenerateKey(nil)
	if err != nil {
		return nil, err
	}
	return public, s.change(ctx, a, org, func(tx *store.Tx) error {
		_, err := tx.ExecContext(ctx, `INSERT INTO artifact_signer (org, online_key, next_key, version) VALUES ($1, $2, $2, 1)
			ON CONFLICT (org) DO UPDATE SET next_key = excluded.next_key`, org, sealer.Seal(nil, private, []byte(keyPurpose)))
		if err != nil {
			return err
		}
		return a.Record(ctx, tx, org, "artifact_key.create", "online", nil)
	})
}

// AddRoots stores the next roots, if a client that trusts the first root would then accept signatures
// by the key from NewKey. Several roots can be added at once, to close a gap that a restore has left.
func (s *Service) AddRoots(ctx context.Context, a iam.Actor, org auth.OrgID, added ...string) error {
	if err := s.May(ctx, a, org, rbac.OrgWrite); err != nil {
		return err
	}
	if len(added) == 0 || slices.ContainsFunc(added, func(root string) bool { return len(root) > maxRootSize }) {
		return errs.E(errs.Invalid, "give one or more roots of at most %d bytes", maxRootSize)
	}
	sealer, err := s.Ring.Sealer(ctx, org)
	if err != nil {
		return err
	}
	return s.change(ctx, a, org, func(tx *store.Tx) error {
		keys, err := store.Column[[]byte](ctx, tx, `UPDATE artifact_signer SET online_key = next_key WHERE org = $1 RETURNING next_key`, org)
		if err != nil {
			return err
		}
		if len(keys) == 0 {
			return errs.E(errs.Conflict, "create an online key first")
		}
		key, err := sealer.Open(nil, keys[0], []byte(keyPurpose))
		if err != nil {
			return err
		}
		roots, err := store.Column[string](ctx, tx, selectRoots, org)
		if err != nil {
			return err
		}
		roots = append(roots, added...)
		if len(roots) > maxRoots {
			return errs.E(errs.Conflict, "a root can be renewed %d times", maxRoots-1)
		}
		if err := tuf.CheckChain(roots, len(added), key, s.Now()); err != nil {
			return errs.E(errs.Invalid, "the root is refused: %.300v", err)
		}
		for i := len(roots) - len(added); i < len(roots); i++ {
			if _, err := tx.ExecContext(ctx, `INSERT INTO artifact_root (org, version, metadata) VALUES ($1, $2, $3)`, org, i+1, roots[i]); err != nil {
				return err
			}
		}
		if err := s.outdate(ctx, tx, org); err != nil {
			return err
		}
		if err := s.rootChanged(ctx, tx, org); err != nil {
			return err
		}
		return a.Record(ctx, tx, org, "artifact_root.rotate", "root", map[string]any{"version": len(roots)})
	})
}

// DeleteRoots ends signing, for an owner who lost the root key. Devices that trust the
// old root refuse everything until they are given the new one.
func (s *Service) DeleteRoots(ctx context.Context, a iam.Actor, org auth.OrgID) error {
	if err := s.May(ctx, a, org, rbac.OrgWrite); err != nil {
		return err
	}
	return s.change(ctx, a, org, func(tx *store.Tx) error {
		if _, err := tx.ExecContext(ctx, `DELETE FROM artifact_root WHERE org = $1`, org); err != nil {
			return err
		}
		if err := s.rootChanged(ctx, tx, org); err != nil {
			return err
		}
		return a.Record(ctx, tx, org, "artifact_root.delete", "root", nil)
	})
}
