package idempotency

import (
	"bytes"
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/access"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/audit"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// Limits on stored answers.
const (
	// KeepAnswers is for how long a request may be sent again.
	KeepAnswers = 24 * time.Hour
	// AtWork is longer than any request takes. One that began earlier, and has no answer,
	// ended with the server.
	AtWork = 45 * time.Second
)

// ErrAtWork is why a request that is being carried out is not carried out again.
var ErrAtWork = errors.New("it is being carried out")

var errAtWork = errs.Wrap(errs.Conflict, ErrAtWork, "a request with this idempotency key is being carried out; ask again for its answer")

// An audit record proves only a request's first commit, and some requests have several.
var errInterrupted = errs.E(errs.Conflict, "the server stopped before it answered this request, which is done in whole or in part; "+
	"check the result before you send it again. What it created exists, and can get a new token or password")

// A Repeatable is a request that its maker may send again, and that is carried out once.
type Repeatable struct {
	Org   auth.OrgID // that it is about; empty: none
	Key   string     // which the maker chose for it
	Asked []byte     // everything that makes it another one
}

// A keptAnswer is what is sealed. Whoever has lost one of the rights with which the
// request was made is not told the answer again: it may have secrets.
type keptAnswer struct {
	Admin  bool      `json:"admin,omitempty"`
	Rights rbac.Held `json:"rights,omitempty"`
	Answer []byte    `json:"answer"`
}

const answerPurpose = "kept answer"

func (r *Service) answerID(a iam.Actor, q Repeatable) []byte {
	p := a.Principal
	scope := fmt.Sprint(p.Kind, a.Scoped, a.Scope)
	return r.core.Ring.MAC(answerPurpose, []byte(p.Org), []byte(scope), []byte(p.ID), []byte(a.Within), []byte(q.Key))
}

// BeginRepeatable returns the answer to q if it was carried out already, and otherwise nil: then
// it is carried out now, with the request number of a, and EndRepeatable must be called.
func (r *Service) BeginRepeatable(ctx context.Context, a iam.Actor, q Repeatable) (answer []byte, err error) {
	var h rbac.Holder
	if q.Org != "" {
		if h, err = r.access.Holder(ctx, a, q.Org); err == nil {
			err = r.access.UnlockedActor(ctx, a, q.Org)
		}
		if err == nil && h.Unverified {
			err = access.ErrUnverified
		}
		if err != nil {
			return nil, err
		}
	}
	id, asked := r.answerID(a, q), r.core.Ring.MAC(answerPurpose+" asked", q.Asked)
	var sealed []byte
	err = r.core.DB.Update(store.ForAll(ctx), func(tx *store.Tx) error {
		tx.Raise(store.Urgent) // the request may be a lock or a revocation
		sealed = nil
		now := r.core.Now()
		if _, err := tx.ExecContext(ctx, `DELETE FROM kept_answer WHERE begun_at < $1`, now.Add(-KeepAnswers).UnixMicro()); err != nil {
			return fmt.Errorf("forget answers: %w", err)
		}
		var before, stored []byte
		var request string
		var begun int64
		err := tx.QueryRowContext(ctx, `SELECT asked, request, begun_at, answer FROM kept_answer WHERE id = $1`, id).Scan(&before, &request, &begun, &stored)
		switch {
		case errors.Is(err, sql.ErrNoRows):
			const begin = `INSERT INTO kept_answer (id, org, asked, request, begun_at) VALUES ($1, $2, $3, $4, $5)`
			_, err = tx.ExecContext(ctx, begin, id, sql.NullString{String: string(q.Org), Valid: q.Org != ""}, asked, a.RequestID, now.UnixMicro())
			if store.IsUnique(err) { // somebody was faster
				return errAtWork
			}
			return errs.While("keep request", err)
		case err != nil:
			return fmt.Errorf("find answer: %w", err)
		case !bytes.Equal(before, asked):
			return errs.E(errs.Invalid, "another request was made with this idempotency key; choose a new one for each request")
		case stored != nil:
			sealed = stored
			return nil
		case now.Sub(store.FromMicros(begun)) < AtWork:
			return errAtWork
		}
		done, err := audit.Done(ctx, tx, request)
		if err != nil {
			return err
		}
		if done {
			return errInterrupted
		}
		_, err = tx.ExecContext(ctx, `UPDATE kept_answer SET request = $2, begun_at = $3 WHERE id = $1`, id, a.RequestID, now.UnixMicro())
		return errs.While("keep request", err)
	})
	if err != nil || sealed == nil {
		return nil, iam.Outage.Wrap(err)
	}
	return r.openAnswer(a, h, sealed)
}

func (r *Service) openAnswer(a iam.Actor, h rbac.Holder, sealed []byte) ([]byte, error) {
	text, err := r.core.Ring.Open(answerPurpose, sealed)
	var k keptAnswer
	if err == nil {
		err = json.Unmarshal(text, &k)
	}
	if err != nil {
		return nil, iam.Outage.Wrap(fmt.Errorf("open answer: %w", err))
	}
	less := k.Admin && !a.Admin
	for _, had := range k.Rights {
		less = less || !h.Rights.Covers(had)
	}
	if less {
		return nil, errs.E(errs.Denied, "the request succeeded when you had more rights than now, so its answer is not repeated")
	}
	return k.Answer, nil
}

// EndRepeatable keeps the answer to q, which BeginRepeatable let a carry out. One that refused, and changed
// nothing, is not kept: q may be tried again.
func (r *Service) EndRepeatable(ctx context.Context, a iam.Actor, q Repeatable, answer []byte, refused bool) error {
	k := keptAnswer{Admin: a.Admin, Answer: answer}
	if q.Org != "" {
		h, err := r.access.Holder(ctx, a, q.Org)
		if err != nil && errs.CodeOf(err) != errs.NotFound {
			return err
		}
		k.Rights = h.Rights
	}
	text, err := json.Marshal(k)
	if err != nil {
		return fmt.Errorf("encode answer: %w", err)
	}
	sealed, err := r.core.Ring.Seal(answerPurpose, text)
	if err != nil {
		return iam.Outage.Wrap(err)
	}
	id := r.answerID(a, q)
	return iam.Outage.Wrap(r.core.DB.Update(store.ForAll(ctx), func(tx *store.Tx) error {
		tx.Raise(store.Urgent)
		keep := !refused
		if refused {
			if keep, err = audit.Done(ctx, tx, a.RequestID); err != nil {
				return err
			}
		}
		if !keep {
			_, err := tx.ExecContext(ctx, `DELETE FROM kept_answer WHERE id = $1 AND request = $2`, id, a.RequestID)
			return errs.While("forget request", err)
		}
		_, err := tx.ExecContext(ctx, `UPDATE kept_answer SET answer = $3 WHERE id = $1 AND request = $2`, id, a.RequestID, sealed)
		return errs.While("keep answer", err)
	}))
}
