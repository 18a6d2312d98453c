package loginservice

import (
	"context"
	"errors"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/tokens"
	"github.com/keepmq/keepmq/internal/iam/users"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

const (
	adoptionsInTx   = 100
	adoptionWait    = 1500 * time.Millisecond // for a place in a transaction
	adoptionTimeout = 5 * time.Second         // of that transaction
)

// An adoption is a user that waits to be stored. Read err after done is closed.
type adoption struct {
	service  *Endpoint
	user     records.User
	password tokens.Fresh

	done chan struct{}
	err  error
}

// commitAdoption stores an adoption by group commit: the login that gets the organisation's turn also stores the
// waiting adoptions. So a fleet is adopted about as fast as it reconnects, with only one transaction open at a time.
func (r *Service) commitAdoption(ctx context.Context, a *adoption) error {
	g := r.gateOf(a.user.Org)
	select {
	case g.adoptions <- a:
	case g.adopting <- struct{}{}:
		r.commitBatch(ctx, g.batchWith(a))
		<-g.adopting
	case <-time.After(adoptionWait):
		return notAdoptedError("too many clients were being adopted; its next login tries again")
	}
	<-a.done
	return a.err
}

// batchWith returns first and the adoptions that wait now.
func (g *gate) batchWith(first *adoption) []*adoption {
	batch := []*adoption{first}
	for len(batch) < adoptionsInTx {
		select {
		case a := <-g.adoptions:
			batch = append(batch, a)
		default:
			return batch
		}
	}
	return batch
}

// commitBatch commits users together with their count and their audit records, and gives each adoption its result.
func (r *Service) commitBatch(ctx context.Context, batch []*adoption) {
	// The others must not fail because the first one's client leaves.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), adoptionTimeout)
	defer cancel()
	err := r.core.ChangeMany(ctx, iam.Actor{}, func(tx *store.Tx) ([]iam.Effect, error) {
		var did []iam.Effect
		for _, a := range batch {
			a.err = a.service.recordAdoption(ctx, tx, a.user.Name, r.core.Now())
			if errors.Is(a.err, errKnown) || errs.CodeOf(a.err) == errs.Conflict {
				continue // it has written nothing
			}
			if a.err != nil {
				return nil, a.err
			}
			if err := users.InsertAdopted(ctx, r.users, tx, a.user, a.password); err != nil {
				return nil, err
			}
			did = append(did, a.effect())
		}
		return did, nil
	})
	for _, a := range batch {
		if err != nil {
			a.err = err
		}
		close(a.done)
	}
}

// effect affects only the unregistered client, which ceases to exist. Nobody can be connected as the new user yet.
func (a *adoption) effect() iam.Effect {
	external := a.service.Principal(a.user.Name)
	return iam.Effect{By: external, Org: a.user.Org, Action: "user.adopt", Target: a.user.Name, Affected: []auth.Principal{external},
		Detail: map[string]any{"login_service": a.service.name, "rules": records.DescribeRules(a.user.Rules)}}
}

// recordAdoption counts an adoption, unless a change has made the verdict outdated.
func (e *Endpoint) recordAdoption(ctx context.Context, tx *store.Tx, user string, now time.Time) error {
	open, err := records.OpenToLoginService(ctx, tx, e.org, user)
	if err != nil {
		return err
	}
	if !open {
		return errKnown
	}
	const q = `UPDATE login_service SET adopted = adopted + 1 WHERE org = $1 AND uid = $2 AND version = $3
		AND NOT EXISTS (SELECT 1 FROM lockout WHERE org = $1 AND target = $4 AND (expires_at = 0 OR expires_at > $5))`
	res, err := tx.ExecContext(ctx, q, e.org, e.uid, e.version, "external:"+e.Principal(user).ID, now.UnixMicro())
	if err := store.Found(res, err, notAdoptedError("it was locked, or the service was changed, during its login")); err != nil {
		return err
	}
	return store.Exec(ctx, tx, deleteClient, e.org, user)
}
