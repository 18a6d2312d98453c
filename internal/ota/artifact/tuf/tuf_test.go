package tuf

import (
	"bytes"
	"crypto/ed25519"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
)

var (
	now   = time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)
	files = []Target{{"firmware", "1", 3, "abcd"}}
)

func key(n byte) ed25519.PrivateKey { return ed25519.NewKeyFromSeed(bytes.Repeat([]byte{n}, 32)) }

// proof adds a root to earlier ones, and signs version 5 under it.
func proof(t testing.TB, rootKey, online byte, earlier ...string) Proof {
	root, err := NewRoot(int64(len(earlier)+1), now.AddDate(1, 0, 0), key(online).Public().(ed25519.PublicKey), key(rootKey))
	require.OK(t, err)
	p, err := Sign(append(earlier, root), key(online), 5, now, files)
	require.OK(t, err)
	return p
}

func TestVerify(t *testing.T) {
	good := proof(t, 1, 2)
	renewed, changed, stolen := proof(t, 1, 3, good.Roots[0]), good, good
	changed.Targets, stolen.Roots = strings.Replace(good.Targets, "abcd", "abce", 1), renewed.Roots
	for name, c := range map[string]struct {
		Proof
		seen int64
		at   time.Time
		ok   bool
	}{
		"good": {good, 5, now, true}, "renewed after an inflated version": {renewed, 99, now, true},
		"expired": {good, 0, now.Add(2 * Life), false}, "replayed": {good, 6, now, false}, "changed": {changed, 0, now, false},
		"a replaced key": {stolen, 0, now, false}, "a root from the online key": {proof(t, 2, 2, good.Roots[0]), 0, now, false},
	} {
		if _, err := c.Verify(Trust{good.Roots[0], c.seen}, c.at); (err == nil) != c.ok {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func FuzzProof(f *testing.F) {
	p := proof(f, 1, 3, proof(f, 1, 2).Roots[0])
	f.Add(p.Roots[1], p.Timestamp, p.Snapshot, p.Targets)
	f.Add(`{"signed":{"_type":"root","roles":{"root":null}}}`, "", "", "")
	f.Fuzz(func(t *testing.T, root, timestamp, snapshot, targets string) {
		_ = CheckRoot(root)
		forged := Proof{[]string{"", root}, timestamp, snapshot, targets}
		if v, err := forged.Verify(Trust{Root: p.Roots[0]}, now); err == nil && !slices.Equal(v.Targets, files) {
			t.Errorf("accepted %v", v.Targets)
		}
	})
}
