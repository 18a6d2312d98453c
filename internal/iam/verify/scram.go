package verify

import (
	"context"
	"errors"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/access"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/refusals"
	"github.com/keepmq/keepmq/internal/iam/tokens"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/auth/sasl"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// scramSalt returns the salt of p. Only a client that came from another server has a stored one, but the
// work is the same for every name. If the store fails here, the check of the proof reports that.
func (r *Service) scramSalt(ctx context.Context, p auth.Principal) []byte {
	own := r.tokens.SaltOf(p)
	owner := tokens.ScramOwner(p)
	var sealed []byte
	err := r.core.DB.View(iam.ForOrg(ctx, p.Org), func(tx *store.Tx) error {
		table, where, args := records.TokenRow(p)
		return tx.QueryRowContext(ctx, `SELECT scram FROM `+table+` WHERE `+where, args...).Scan(&sealed)
	})
	if err != nil || len(sealed) == 0 {
		owner = decoyOwner
		sealed, err = r.decoy()
	}
	if err != nil {
		return own
	}
	_, moved, err := r.tokens.OpenKeys(owner, sealed)
	if err != nil || moved == nil {
		return own
	}
	return moved
}

// The decoy is opened in place of the keys of who has none: a refusal is to
// cost the same.
const decoyOwner = "nobody"

func (r *Service) decoy() ([]byte, error) {
	r.decoyOnce.Do(func() {
		plain := make([]byte, tokens.ScramLength)
		plain[0] = tokens.ScramFormat1
		r.decoySealed, r.decoyErr = r.core.Ring.Seal(tokens.ScramPurpose+decoyOwner, plain)
	})
	return r.decoySealed, r.decoyErr
}

// scramFirst reads a client's first message.
func (e *exchange) scramFirst(ctx context.Context, data []byte) ([]byte, *auth.Grant, error) {
	s, err := sasl.ParseScram(data)
	if err != nil {
		return nil, nil, e.malformed(ctx, err)
	}
	cl, err := e.claim(ctx, s.Username, s.Authzid)
	if err == nil && cl.Principal.Kind == auth.Person {
		err = refusals.ErrNoClientKey // people have access tokens, and sign in elsewhere
	}
	if err != nil {
		return nil, nil, e.malformed(ctx, err)
	}
	// The name is not looked up as a device's: the salt would tell a stranger that it is one.
	e.next = func(ctx context.Context, data []byte) ([]byte, *auth.Grant, error) {
		return e.scramFinal(ctx, cl, s, data)
	}
	return s.Challenge(e.r.scramSalt(ctx, cl.Principal)), nil, nil
}

// scramFinal reads the client's proof.
func (e *exchange) scramFinal(ctx context.Context, cl records.Claim, s *sasl.Scram, data []byte) ([]byte, *auth.Grant, error) {
	p, err := s.Final(data)
	if err != nil {
		return nil, nil, e.malformed(ctx, err)
	}
	c := scramCheck{r: e.r, proof: p}
	g, err := e.r.admit(ctx, cl, proof{accept: c.accept})
	switch {
	case c.failed != nil:
		err = c.failed // a check that could not be made
	case c.without && errors.Is(err, refusals.ErrWrong):
		err = refusals.ErrNoSCRAM
	}
	if err != nil {
		return nil, nil, e.r.refuseFrom(ctx, cl.Principal, iam.AddressText(e.credentials.Remote.Addr()), err)
	}
	return p.Success(c.keys), g, nil
}

// A scramCheck checks a client's proof against accounts.
type scramCheck struct {
	r       *Service
	proof   sasl.Proof
	keys    sasl.Keys // of the account that was accepted
	without bool      // there is an account, and it has no keys
	failed  error
}

// accept returns which of a's tokens was proved. Both are checked, always.
func (c *scramCheck) accept(a *access.Account) (got access.Accepted, ok bool) {
	c.failed = nil
	for _, t := range a.Tokens() {
		k, good := c.check(a, t)
		if !ok {
			c.keys = k
		}
		if good {
			got, ok = t.Accepts(), true
		}
	}
	return got, ok && c.failed == nil
}

func (c *scramCheck) check(a *access.Account, t access.HeldToken) (sasl.Keys, bool) {
	owner, sealed := tokens.ScramOwner(a.Principal), t.Scram
	if len(sealed) == 0 {
		c.without = c.without || len(t.Hash) > 0
		owner = decoyOwner
		var err error
		if sealed, err = c.r.decoy(); err != nil {
			c.failed = err
			return sasl.Keys{}, false
		}
	}
	k, _, err := c.r.tokens.OpenKeys(owner, sealed)
	if err != nil {
		c.failed = err
		return k, false
	}
	return k, c.proof.Check(k) && len(t.Scram) > 0
}
