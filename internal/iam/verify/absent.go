package verify

import (
	"context"
	"errors"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/access"
	"github.com/keepmq/keepmq/internal/iam/refusals"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// AbsentRights implements engine.RightsSource. It asks about the owner and not about a credential, because
// a client whose token or certificate has ended comes back with a new one, and must find its messages.
func (r *Service) AbsentRights(ctx context.Context, id engine.SessionID) (*engine.Recipient, error) {
	if id.Owner.Kind == auth.External {
		return nil, nil // only its token says what it may do
	}
	grant, err := r.absentGrant(iam.ForOrg(ctx, id.Owner.Org), id)
	switch {
	case err == nil:
		return &engine.Recipient{Rights: grant.Reception(), OrgGroups: grant.OrgGroups()}, nil
	case isBarred(err):
		return &engine.Recipient{Rights: new(auth.Reception)}, nil
	}
	return nil, err
}

func (r *Service) absentGrant(ctx context.Context, id engine.SessionID) (*auth.Grant, error) {
	var account *access.Account
	var err error
	if id.Owner.Kind == auth.Anonymous {
		account, err = r.anonymousAccount(ctx, id.Owner)
	} else {
		account, err = r.someone(ctx, id.Owner)
	}
	if err != nil {
		return nil, err
	}
	client, _, _ := strings.Cut(id.Client, "\x00") // what follows names a session for HTTP
	return r.grantAnywhere(ctx, account, auth.Ref{Principal: id.Owner, Client: client})
}

// isBarred reports whether an error of absentGrant says that the owner may not connect. A check that could not
// be made must not count as a refusal, or the session would miss messages.
func isBarred(err error) bool {
	for _, refusal := range []error{refusals.ErrDisabled, refusals.ErrNoRights, refusals.ErrEnded, refusals.ErrNobody, refusals.ErrNotAnonymous} {
		if errors.Is(err, refusal) {
			return true
		}
	}
	code := errs.CodeOf(err)
	return code == errs.Denied || code == errs.NotFound
}
