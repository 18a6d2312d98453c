// Package tuf writes and verifies the metadata of The Update Framework, with go-tuf.
//
// The root key stays with its owner. It delegates the roles targets, snapshot and
// timestamp to one online key on the server, and can replace that key at any time.
// A target's path is NAME/VERSION.
package tuf

import (
	"crypto/ed25519"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"time"

	"github.com/sigstore/sigstore/pkg/signature"
	"github.com/theupdateframework/go-tuf/v2/metadata"
)

// Life is how long the online key's signatures are valid.
const Life = 7 * 24 * time.Hour

// A Target is a signed file.
type Target struct {
	Name    string `json:"name"`
	Version string `json:"version"`
	Size    int64  `json:"size"`
	SHA256  string `json:"sha256"`
}

// A Proof is all metadata of a repository at one moment. The files are strings,
// because their digests depend on each byte.
type Proof struct {
	Roots     []string `json:"roots"` // from version 1 on
	Timestamp string   `json:"timestamp"`
	Snapshot  string   `json:"snapshot"`
	Targets   string   `json:"targets"`
}

// NewRoot returns root metadata that delegates to online. The first of keys is the
// root key. To replace a root key, pass the old one second.
func NewRoot(version int64, expires time.Time, online ed25519.PublicKey, keys ...ed25519.PrivateKey) (string, error) {
	root := metadata.Root(expires.UTC().Truncate(time.Second))
	root.Signed.Version, root.Signed.ConsistentSnapshot = version, false
	for _, role := range metadata.TOP_LEVEL_ROLE_NAMES {
		public := online
		if role == metadata.ROOT {
			public = keys[0].Public().(ed25519.PublicKey)
		}
		key, err := metadata.KeyFromPublicKey(public)
		if err == nil {
			err = root.Signed.AddKey(key, role)
		}
		if err != nil {
			return "", err
		}
	}
	return sign(root, keys...)
}

// Sign returns the metadata for files. version must grow with each call.
func Sign(roots []string, online ed25519.PrivateKey, version int64, now time.Time, files []Target) (p Proof, err error) {
	expires := now.Add(Life).UTC().Truncate(time.Second)
	targets, snapshot, timestamp := metadata.Targets(expires), metadata.Snapshot(expires), metadata.Timestamp(expires)
	targets.Signed.Version, snapshot.Signed.Version, timestamp.Signed.Version = version, version, version
	for _, f := range files {
		sum, err := hex.DecodeString(f.SHA256)
		if err != nil {
			return p, err
		}
		targets.Signed.Targets[f.Name+"/"+f.Version] = &metadata.TargetFiles{Length: f.Size, Hashes: metadata.Hashes{"sha256": sum}}
	}
	describe := func(file string) *metadata.MetaFiles {
		sum := sha256.Sum256([]byte(file))
		return &metadata.MetaFiles{Version: version, Length: int64(len(file)), Hashes: metadata.Hashes{"sha256": sum[:]}}
	}
	p.Roots = roots
	p.Targets, err = sign(targets, online)
	if err != nil {
		return p, err
	}
	snapshot.Signed.Meta["targets.json"] = describe(p.Targets)
	p.Snapshot, err = sign(snapshot, online)
	if err != nil {
		return p, err
	}
	timestamp.Signed.Meta["snapshot.json"] = describe(p.Snapshot)
	p.Timestamp, err = sign(timestamp, online)
	return p, err
}

func sign[T metadata.Roles](m *metadata.Metadata[T], keys ...ed25519.PrivateKey) (string, error) {
	for _, key := range keys {
		signer, err := signature.LoadED25519Signer(key)
		if err == nil {
			_, err = m.Sign(signer)
		}
		if err != nil {
			return "", err
		}
	}
	text, err := json.Marshal(m)
	return string(text), err
}
