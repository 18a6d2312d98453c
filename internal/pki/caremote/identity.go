package caremote

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"database/sql"
	"errors"
	"fmt"

	"github.com/keepmq/keepmq/internal/base/pinnedtls"
	"github.com/keepmq/keepmq/internal/storage/keyring"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// Names that the two sides give for TLS. They are no host names: who the other side
// is tells its key.
const (
	linkName    = "authority.keepmq.internal"
	pairingName = "pairing.keepmq.internal"
)

const identityPurpose = "identity of the certificate authority's link"

// An Identity is who one side is to the other.
type Identity struct {
	key ed25519.PrivateKey
	tls tls.Certificate
}

// OpenIdentity returns the identity in db, and makes it the first time.
func OpenIdentity(ctx context.Context, db store.DB, ring *keyring.Ring) (*Identity, error) {
	var seed []byte
	err := db.Update(store.ForAll(ctx), func(tx *store.Tx) error {
		sealed, err := store.Value[[]byte](ctx, tx, `SELECT sealed_key FROM ca_identity WHERE id = 1`)
		if err == nil {
			seed, err = ring.Open(identityPurpose, sealed)
			return err
		}
		if !errors.Is(err, sql.ErrNoRows) {
			return err
		}
		seed = make([]byte, ed25519.SeedSize)
		_, _ = rand.Read(seed) // never fails: the program ends instead
		if sealed, err = ring.Seal(identityPurpose, seed); err != nil {
			return err
		}
		return store.Exec(ctx, tx, `INSERT INTO ca_identity (id, sealed_key) VALUES (1, $1)`, sealed)
	})
	if err != nil {
		return nil, fmt.Errorf("open identity: %w", err)
	}
	if len(seed) != ed25519.SeedSize {
		return nil, errors.New("open identity: the stored key is damaged")
	}
	return newIdentity(ed25519.NewKeyFromSeed(seed))
}

func newIdentity(key ed25519.PrivateKey) (*Identity, error) {
	cert, err := pinnedtls.Certificate(key, linkName, pairingName)
	return &Identity{key: key, tls: cert}, err
}

// Public returns the key by which the other side knows this one.
func (i *Identity) Public() ed25519.PublicKey { return i.key.Public().(ed25519.PublicKey) }
