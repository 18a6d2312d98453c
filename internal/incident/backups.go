package incident

import (
	"context"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// Backups is the part of the backup service that containment needs. Backups matter because they carry all data off the server.
type Backups interface {
	// Uses reports whether later backups go to the place with this address, or are encrypted to this public key.
	Uses(ctx context.Context, tx *store.Tx, addressOrKey string) (bool, error)
	Forget(ctx context.Context, a iam.Actor, address string) error
	RevokeKey(ctx context.Context, a iam.Actor, key string) error
}
