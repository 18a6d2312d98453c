package caremote

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base32"
	"fmt"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/audit"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// InvitationTime is for how long a code lets somebody in.
const InvitationTime = 15 * time.Minute

// A code is the public key of the authority, a secret, and the beginning of a hash
// of both, against typing errors.
const (
	codeSecret = 16
	codeSum    = 2
	codeSize   = ed25519.PublicKeySize + codeSecret + codeSum
)

var codeText = base32.StdEncoding.WithPadding(base32.NoPadding)

// Invite returns a code that lets one other side in, once, within InvitationTime.
func Invite(ctx context.Context, db store.DB, who *Identity) (secret.String, error) {
	code := make([]byte, ed25519.PublicKeySize+codeSecret, codeSize)
	copy(code, who.Public())
	_, _ = rand.Read(code[ed25519.PublicKeySize:]) // never fails: the program ends instead
	hash := sha256.Sum256(code[ed25519.PublicKeySize:])
	now := time.Now()
	err := db.Update(store.ForAll(ctx), func(tx *store.Tx) error {
		if _, err := tx.ExecContext(ctx, `DELETE FROM ca_invitation WHERE ends_at < $1`, now.UnixMicro()); err != nil {
			return err
		}
		const q = `INSERT INTO ca_invitation (hash, ends_at) VALUES ($1, $2)`
		if _, err := tx.ExecContext(ctx, q, hash[:], now.Add(InvitationTime).UnixMicro()); err != nil {
			return err
		}
		return audit.Append(ctx, tx, audit.Event{Actor: self(), Action: "ca.invite", Target: "link"})
	})
	if err != nil {
		return secret.String{}, fmt.Errorf("invite: %w", err)
	}
	sum := sha256.Sum256(code)
	return secret.New(codeText.EncodeToString(append(code, sum[:codeSum]...))), nil
}

func self() auth.Principal { return auth.Principal{Kind: auth.System, ID: "ca"} }

// parseCode returns what a code says.
func parseCode(text string) (authority ed25519.PublicKey, pass []byte, err error) {
	b, err := codeText.DecodeString(strings.ToUpper(strings.Join(strings.Fields(text), "")))
	if err != nil || len(b) != codeSize {
		return nil, nil, errs.E(errs.Invalid, "this is not a CA pairing code; copy the whole line")
	}
	sum := sha256.Sum256(b[:codeSize-codeSum])
	if !bytes.Equal(sum[:codeSum], b[codeSize-codeSum:]) {
		return nil, nil, errs.E(errs.Invalid, "the code has a typo")
	}
	return b[:ed25519.PublicKeySize], b[ed25519.PublicKeySize : codeSize-codeSum], nil
}

type pairRequest struct {
	Pass []byte
}

// paired is what the other side must know for good.
type paired struct {
	Mark string // of the authority's names
}

// pair lets in who has the key, for the secret of a code, which is used up.
func (s *Server) pair(ctx context.Context, key ed25519.PublicKey, r pairRequest) error {
	if len(key) != ed25519.PublicKeySize {
		return errs.E(errs.Unauthenticated, "the other side has no identity")
	}
	hash, now := sha256.Sum256(r.Pass), time.Now().UnixMicro()
	err := s.db.Update(store.ForAll(ctx), func(tx *store.Tx) error {
		n, err := store.Affected(ctx, tx, `DELETE FROM ca_invitation WHERE hash = $1 AND ends_at > $2`, hash[:], now)
		if err != nil {
			return err
		}
		if n != 1 {
			return errs.E(errs.Denied, "the code was used or has expired; make another one with: keepmq ca invite")
		}
		const q = `INSERT INTO ca_peer (key, paired_at) VALUES ($1, $2) ON CONFLICT (key) DO NOTHING`
		if _, err := tx.ExecContext(ctx, q, []byte(key), now); err != nil {
			return err
		}
		return audit.Append(ctx, tx, audit.Event{Actor: self(), Action: "ca.pair", Target: nameOf(key)})
	})
	if err != nil {
		return fmt.Errorf("pair: %w", err)
	}
	return nil
}

// nameOf returns how a key is called in logs and in the audit record.
func nameOf(key ed25519.PublicKey) string {
	sum := sha256.Sum256(key)
	return fmt.Sprintf("%x", sum[:8])
}
