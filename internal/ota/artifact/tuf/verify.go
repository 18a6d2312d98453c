package tuf

import (
	"crypto/ed25519"
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/theupdateframework/go-tuf/v2/metadata"
	"github.com/theupdateframework/go-tuf/v2/metadata/trustedmetadata"
)

// ErrExpired says that signatures are genuine, but too old.
var ErrExpired = errors.New("the signatures have expired")

// ErrBehind says that the trusted root is newer than the newest one of a Proof.
var ErrBehind = errors.New("the signatures are of a key that was replaced since")

// Trust is what a client keeps between two verifications.
type Trust struct {
	Root    string `json:"root"`
	Version int64  `json:"version"` // of the newest timestamp seen under that root
}

// Verified is the content of a genuine Proof.
type Verified struct {
	Trust       // for the next verification
	Targets     []Target
	Expires     time.Time
	RootExpires time.Time
}

// CheckRoot reports whether text is root metadata that its own keys signed.
func CheckRoot(text string) (err error) {
	defer malformed(&err)
	_, err = trustedmetadata.New([]byte(text))
	return err
}

// Describe returns the version and the expiry of root metadata. It verifies nothing.
func Describe(root string) (version int64, expires time.Time, err error) {
	defer malformed(&err)
	parsed, err := metadata.Root().FromBytes([]byte(root))
	if err != nil {
		return 0, expires, err
	}
	return parsed.Signed.Version, parsed.Signed.Expires, nil
}

// Follows reports whether a client that trusts one root would update to the last of roots.
func Follows(trusted string, roots []string) bool {
	_, _, err := follow(Trust{Root: trusted}, roots)
	return err == nil
}

// follow updates the trusted root along the chain of roots.
func follow(trust Trust, roots []string) (set *trustedmetadata.TrustedMetadata, _ Trust, err error) {
	defer malformed(&err)
	set, err = trustedmetadata.New([]byte(trust.Root))
	if err != nil {
		return nil, trust, fmt.Errorf("the trusted root: %w", err)
	}
	if set.Root.Signed.Version > int64(len(roots)) {
		return nil, trust, ErrBehind
	}
	for _, next := range roots[set.Root.Signed.Version:] {
		if _, err := set.UpdateRoot([]byte(next)); err != nil {
			return nil, trust, fmt.Errorf("the trusted root key did not sign the next root: %w", err)
		}
		trust = Trust{Root: next} // a stolen online key may have inflated the version
	}
	return set, trust, nil
}

// malformed recovers from go-tuf's panics on metadata with missing or null members.
func malformed(err *error) {
	if recover() != nil {
		*err = errors.New("the TUF metadata is malformed")
	}
}

// Verify follows the chain of roots from the trusted one, and checks p as of now.
// With the zero time, it accepts expired signatures.
func (p Proof) Verify(trust Trust, now time.Time) (v Verified, err error) {
	defer malformed(&err)
	set, trust, err := follow(trust, p.Roots)
	if err != nil {
		return v, err
	}
	set.RefTime = now
	if _, err = set.UpdateTimestamp([]byte(p.Timestamp)); err == nil {
		if _, err = set.UpdateSnapshot([]byte(p.Snapshot), false); err == nil {
			_, err = set.UpdateTargets([]byte(p.Targets))
		}
	}
	switch {
	case errors.Is(err, &metadata.ErrExpiredMetadata{}):
		return v, fmt.Errorf("%w: %w", ErrExpired, err)
	case err != nil:
		return v, fmt.Errorf("the signatures do not match the trusted root: %w", err)
	case set.Timestamp.Signed.Version < trust.Version:
		return v, errors.New("the signatures are older than ones seen before")
	}
	v = Verified{Trust: Trust{trust.Root, set.Timestamp.Signed.Version}, Expires: set.Timestamp.Signed.Expires, RootExpires: set.Root.Signed.Expires}
	files := set.Targets[metadata.TARGETS].Signed.Targets
	for _, path := range slices.Sorted(maps.Keys(files)) {
		name, version, _ := strings.Cut(path, "/")
		v.Targets = append(v.Targets, Target{name, version, files[path].Length, hex.EncodeToString(files[path].Hashes["sha256"])})
	}
	return v, nil
}

// Find returns a signed version.
func (v Verified) Find(name, version string) (Target, error) {
	for _, t := range v.Targets {
		if t.Name == name && t.Version == version {
			return t, nil
		}
	}
	return Target{}, fmt.Errorf("%.100s@%.100s is not signed; it may be quarantined or deleted", name, version)
}

// CheckChain checks that a client could follow the roots to the last one, and would accept signatures by online.
// The client starts from the root before the added ones, or from the first root if all are new.
func CheckChain(roots []string, added int, online ed25519.PrivateKey, now time.Time) (err error) {
	defer malformed(&err)
	for i := len(roots) - added; i < len(roots); i++ {
		root, err := metadata.Root().FromBytes([]byte(roots[i]))
		if err != nil {
			return err
		}
		if root.Signed.Version != int64(i+1) || root.Signed.ConsistentSnapshot {
			return fmt.Errorf("it must have version %d, and consistent_snapshot false", i+1)
		}
	}
	p, err := Sign(roots, online, 1, now, nil)
	if err == nil {
		_, err = p.Verify(Trust{Root: roots[max(len(roots)-added-1, 0)]}, now)
	}
	return err
}
