package loginservice

import (
	"context"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam/loginservice/httpauth"
	"github.com/keepmq/keepmq/internal/iam/refusals"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// A Ref records a service's verdict as "login:UID:VERSION". If the verdict had rules, ",topics:" and the rules follow.
const loginProof = "login:"

// Proof returns the Credential of a Ref for a client that e has allowed.
func (e *Endpoint) Proof(v httpauth.Verdict) string {
	if len(v.ACL) == 0 {
		return loginProof + e.revision()
	}
	return loginProof + e.revision() + "," + auth.TopicsProof + v.ACL.Encode()
}

// checkRevision checks that an organisation's service still has a revision.
func (r *Service) checkRevision(ctx context.Context, org auth.OrgID, revision string) error {
	e, err := r.endpointOf(ctx, org)
	if err != nil {
		return err
	}
	if e == nil || e.revision() != revision {
		return errs.Wrap(errs.Unauthenticated, refusals.ErrCredentialChanged, "its login service was changed, disabled or deleted")
	}
	return nil
}

// checkEnabled checks that the service of a revision is neither disabled nor deleted. It may have been changed.
func (r *Service) checkEnabled(ctx context.Context, org auth.OrgID, revision string) error {
	e, err := r.endpointOf(ctx, org)
	if err != nil {
		return err
	}
	if e == nil || e.disabled || !strings.HasPrefix(revision, e.uid+":") {
		return errs.Wrap(errs.Unauthenticated, refusals.ErrCredentialChanged, "its login service was disabled or deleted")
	}
	return nil
}

// RulesOf returns the rules that a service gave the client of ref, if its verdict still holds.
// A Ref without a verdict, as in an explanation, has none.
func RulesOf(ctx context.Context, r *Service, ref auth.Ref) ([]auth.Rule, error) {
	proof, ok := strings.CutPrefix(ref.Credential, loginProof)
	if !ok {
		return nil, nil
	}
	revision, encoded, hasRules := strings.Cut(proof, ","+auth.TopicsProof)
	check := r.checkRevision
	if ref.ForWill {
		check = r.checkEnabled
	}
	if err := check(ctx, ref.Principal.Org, revision); err != nil {
		return nil, err
	}
	if !hasRules {
		return nil, nil
	}
	return httpauth.DecodeRules(encoded)
}
