// Package catchup defines the types with which a broker asks a new leader which changes of rights it has missed.
package catchup

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"iter"

	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// A Position names one entry of the log of changes. The zero value names none.
type Position struct {
	Seq int64
	Tag int64 // random, because a restored database uses its numbers again
}

// A Cursor says how much of the log a broker's grants reflect.
type Cursor struct {
	Told   Position // the broker has received every change up to here
	Newest Position // its grants may depend on changes up to here
}

// A Bucket is a 24-bit hash of a principal, which the log keeps instead of a name.
// Principals that share a bucket are checked together, which does no harm.
type Bucket uint32

// BucketOf returns the bucket of a principal or, for auth.AnyKind, of its organisation.
// Nodes of different releases must agree on it, so it must never change.
func BucketOf(p auth.Principal) Bucket {
	if p.Kind == auth.AnyKind {
		p.ID = ""
	}
	sum := sha256.Sum256(fmt.Appendf(nil, "%s/%d/%s", string(p.Org), int(p.Kind), p.ID))
	return Bucket(binary.BigEndian.Uint32(sum[:]) >> 8)
}

// A Set is the buckets whose rights may have changed.
type Set map[Bucket]bool

// Covers reports whether the set has p or its organisation.
func (s Set) Covers(p auth.Principal) bool {
	return len(s) > 0 && (s[BucketOf(p)] || s[BucketOf(auth.Principal{Org: p.Org})])
}

// A Log is the leader's log of changes.
type Log interface {
	// Follow is auth.Verifier.Changes. Between changes, the loop calls told with a position
	// up to which every change was either yielded, or announced before Follow was called.
	Follow(ctx context.Context, told func(Position)) iter.Seq2[auth.Change, error]

	// Newest returns the position of the latest commit.
	Newest() Position

	// Since returns the buckets whose rights may have changed after c.Told. After an error, the caller must assume that all have.
	Since(ctx context.Context, c Cursor) (Set, error)
}
