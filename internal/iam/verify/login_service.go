package verify

import (
	"context"
	"errors"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam/access"
	"github.com/keepmq/keepmq/internal/iam/applications"
	"github.com/keepmq/keepmq/internal/iam/hostnames"
	"github.com/keepmq/keepmq/internal/iam/loginservice"
	"github.com/keepmq/keepmq/internal/iam/loginservice/httpauth"
	"github.com/keepmq/keepmq/internal/iam/profile"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/refusals"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// verifyByService decides about a claim through its organisation's login service. It returns neither a grant
// nor a refusal if KeepMQ must check the claim itself, which includes a client that has just been adopted.
func (r *Service) verifyByService(ctx context.Context, c auth.Credentials, cl records.Claim) (*auth.Grant, error) {
	service, err := r.loginServiceFor(ctx, cl)
	if err != nil {
		return nil, r.refuseClaim(ctx, cl, err)
	}
	if service == nil {
		return nil, nil
	}
	login := httpauth.Login{Username: cl.Name, Password: cl.Token, ClientID: cl.Client, Peer: c.Remote}
	defer loginservice.Begin(r.logins, service, login)()
	verdict, err := loginservice.Ask(ctx, r.logins, service, login)
	if err != nil {
		return nil, r.refuseClaim(ctx, cl, err)
	}
	cl.Principal, cl.Name = service.Principal(cl.Name), ""
	with := access.Accepted{Credential: service.Proof(verdict), Expires: verdict.Expires}
	g, err := r.admit(ctx, cl, proof{accept: func(a *access.Account) (access.Accepted, bool) { return with, a.OfLoginService }})
	if errors.Is(err, refusals.ErrNobody) { // a user has taken the name meanwhile, or the service is gone
		return nil, nil
	}
	if errors.Is(err, refusals.ErrCredentialChanged) {
		err = errs.Wrap(errs.Unavailable, refusals.ErrLoginService, "the login service was changed during the login")
	}
	if err != nil {
		return nil, r.refuseClaim(ctx, cl, err)
	}
	if loginservice.Admit(ctx, r.logins, service, login, verdict) {
		return nil, nil
	}
	return g, nil
}

// loginServiceFor returns the service that may be sent the password of a claim, or nil.
func (r *Service) loginServiceFor(ctx context.Context, cl records.Claim) (*loginservice.Endpoint, error) {
	if cl.Principal.Kind != auth.User || !cl.HasToken || cl.Cert != nil {
		return nil, nil
	}
	d, err := r.hostnames.Directory(ctx)
	if err != nil {
		return nil, err
	}
	if !d.HasUsers(cl.Principal.Org) || hasOurCredential(cl, d) {
		return nil, nil
	}
	return loginservice.For(ctx, r.logins, cl.Principal.Org, cl.Name)
}

// hasOurCredential reports whether a claim seems to come from a misconfigured client that has one of KeepMQ's own secrets,
// or that belongs to another organisation. With a wrong host name or client id, such a client is read as a user name.
func hasOurCredential(cl records.Claim, d *hostnames.Directory) bool {
	if cl.Name == UserDeviceToken || cl.Name == UserAccessToken || cl.Name == userEnrolment {
		return true
	}
	if org, isKey := applications.OrgOfKey(cl.Name); isKey && d.Knows(org) {
		return true
	}
	if prefix, _, found := strings.Cut(cl.Name, "/"); found && d.Knows(auth.OrgID(prefix)) {
		return true
	}
	id, err := profile.ParseClientID(cl.Client)
	return err == nil && id.Org != cl.Principal.Org && d.Knows(id.Org)
}
