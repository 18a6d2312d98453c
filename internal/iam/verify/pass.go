package verify

import (
	"context"
	"crypto/sha256"
	"strings"
	"sync"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/access"
	"github.com/keepmq/keepmq/internal/iam/applications"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/refusals"
	"github.com/keepmq/keepmq/internal/iam/tokens"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// PassLife is how long there is to connect with a pass.
const PassLife = time.Minute

// bridgeProof is how a Ref calls what a bridge came in with, before its name.
const bridgeProof = "bridge:"

// passPrefix begins every pass. A replica must not take one for a wrong token: having that recorded would use it up.
const passPrefix = "keepmq-pass-"

// passes let somebody whom this process knows connect to it. Each is good once.
type passes struct {
	mu sync.Mutex // guards of
	of map[[sha256.Size]byte]pass
}

type pass struct {
	holder auth.Principal
	name   string // of the bridge, or the id of the session
	ends   time.Time
}

// MaxPasses is how many one holder may have at a time; the one that ends first goes.
const MaxPasses = 8

// BridgePass returns the password with which a bridge connects to this server, once
// and within a minute. It is for KeepMQ itself, and is kept in memory only.
func (r *Service) BridgePass(b applications.Bridge) secret.String {
	return r.passing.give(pass{holder: b.Principal(), name: b.Name}, r.core.Clock())
}

// give returns a password that is good for x.
func (p *passes) give(x pass, now time.Time) secret.String {
	token := secret.New(passPrefix + tokens.NewToken().Reveal())
	x.ends = now.Add(PassLife)
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.of == nil {
		p.of = map[[sha256.Size]byte]pass{}
	}
	var first [sha256.Size]byte
	same := 0
	for k, o := range p.of {
		switch {
		case !now.Before(o.ends):
			delete(p.of, k)
		case o.holder == x.holder && o.name == x.name:
			if same++; same == 1 || o.ends.Before(p.of[first].ends) {
				first = k
			}
		}
	}
	if same >= MaxPasses {
		delete(p.of, first)
	}
	p.of[sha256.Sum256([]byte(token.Reveal()))] = x
	return token
}

// take uses up a pass of a holder whom claimed names, and returns it.
func (p *passes) take(claimed auth.Principal, token secret.String, now time.Time) (x pass, ok bool) {
	k := sha256.Sum256([]byte(token.Reveal()))
	p.mu.Lock()
	defer p.mu.Unlock()
	x, ok = p.of[k]
	who := x.holder
	if who.Kind == auth.Person { // does not say who it is
		who.ID = ""
	}
	if !ok || who != claimed || !now.Before(x.ends) {
		return pass{}, false
	}
	delete(p.of, k)
	return x, true
}

// LivePass returns the password with which a person's browser connects to org, once and
// within a minute. It stands on the session of a:
// the connection ends with that, and may what the person may.
func (r *Service) LivePass(ctx context.Context, a iam.Actor, org auth.OrgID) (secret.String, error) {
	if !a.Self() || a.Session == "" {
		return secret.String{}, errs.E(errs.Denied, "only a signed-in person can connect this way")
	}
	if _, err := r.orgs.Org(ctx, a, org); err != nil {
		return secret.String{}, err
	}
	who := auth.Principal{Org: org, Kind: auth.Person, ID: a.Principal.ID}
	return r.passing.give(pass{holder: who, name: a.Session}, r.core.Clock()), nil
}

// verifyApplication lets in an API key with its token, and a bridge with its pass.
func (r *Service) verifyApplication(ctx context.Context, cl records.Claim) (*auth.Grant, error) {
	x, ok := r.passing.take(cl.Principal, cl.Token, r.core.Clock())
	if !ok {
		return r.verifyToken(ctx, cl)
	}
	if err := r.bridgeRuns(ctx, cl.Principal, x.name); err != nil {
		return nil, err
	}
	return r.admit(ctx, cl, proof{accept: func(*access.Account) (access.Accepted, bool) {
		return access.Accepted{Credential: bridgeProof + x.name}, true
	}})
}

// bridgeRuns checks that there is a bridge of that name, that p is it, and that it is
// not disabled.
func (r *Service) bridgeRuns(ctx context.Context, p auth.Principal, name string) error {
	const q = `SELECT disabled FROM bridge WHERE org = $1 AND name = $2 AND key = $3`
	var disabled bool
	err := r.core.DB.View(iam.ForOrg(ctx, p.Org), func(tx *store.Tx) error {
		return store.NoRow(tx.QueryRowContext(ctx, q, p.Org, name, p.ID).Scan(&disabled), refusals.ErrCredentialChanged)
	})
	if err == nil && disabled {
		err = refusals.ErrDisabled
	}
	return err
}

// OfBridge reports whether ref is KeepMQ's own connection to itself. Where that comes
// from is no network that anybody has rules for.
func OfBridge(ref auth.Ref) bool { return strings.HasPrefix(ref.Credential, bridgeProof) }
