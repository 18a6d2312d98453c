package verify

import (
	"context"
	"errors"
	"strings"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/applications"
	"github.com/keepmq/keepmq/internal/iam/hostnames"
	"github.com/keepmq/keepmq/internal/iam/profile"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/refusals"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// The user names that say what the password is.
const (
	UserDeviceToken = "use-token-auth"
	UserAccessToken = "use-access-token"
	userEnrolment   = "use-enrolment-token"
)

// parseClaim reads credentials. It looks at nothing but them.
func parseClaim(c auth.Credentials) (records.Claim, error) {
	cl, err := claimOf(c)
	cl.Address = c.Remote.Addr().Unmap()
	if c.UnknownCertificate && errors.Is(err, refusals.ErrNoProof) {
		err = refusals.ErrUnknownCert
	}
	if err != nil {
		return cl, err
	}
	if org, ok := orgOfServerName(c.ServerName); ok && org != cl.Principal.Org {
		return cl, refusals.ErrServerName
	}
	return cl, nil
}

func claimOf(c auth.Credentials) (records.Claim, error) {
	if !c.HasUsername {
		c.Username = ""
	}
	if org, ok := nameless(c); ok {
		return records.Claim{Principal: auth.Principal{Org: org, Kind: auth.Anonymous}, Client: c.ClientID}, nil
	}
	cl := records.Claim{Client: c.ClientID, HasToken: c.HasPassword, Token: c.Password, Cert: c.Certificate}
	if org, name, ok := strings.Cut(c.Username, "/"); ok {
		return claimUser(cl, org, name)
	}
	id, err := profile.ParseClientID(c.ClientID)
	if err != nil {
		return cl, err
	}
	cl.Principal = auth.Principal{Org: id.Org, Kind: id.Kind}
	switch id.Kind {
	case auth.Device, auth.Gateway:
		cl.Principal.ID = id.Type + ":" + id.ID
		if cl.Enrols = c.Username == userEnrolment; cl.Enrols {
			return cl, onlyToken(cl)
		}
		if c.HasUsername && c.Username != UserDeviceToken || c.HasPassword && !c.HasUsername {
			return cl, refusals.ErrClientID
		}
		if !cl.HasToken && cl.Cert == nil {
			return cl, refusals.ErrNoProof
		}
		return cl, nil
	case auth.Application:
		return claimApplication(cl, c.Username)
	default:
		return cl, refusals.ErrClientID
	}
}

// nameless reads the claim of a client that gives no name: nothing but the
// organisation, as the user name "org/" or in the server name.
func nameless(c auth.Credentials) (auth.OrgID, bool) {
	if c.HasPassword || c.Certificate != nil {
		return "", false
	}
	if !c.HasUsername {
		if _, err := profile.ParseClientID(c.ClientID); err == nil {
			return "", false // it says who it is, and lacks the proof
		}
		return orgOfServerName(c.ServerName)
	}
	s, ok := strings.CutSuffix(c.Username, "/")
	if !ok {
		return "", false
	}
	org, err := auth.ParseOrgID(s)
	return org, err == nil
}

// claimUser reads the claim of a plain user. Its client id is its own affair.
func claimUser(cl records.Claim, org, name string) (records.Claim, error) {
	id, err := auth.ParseOrgID(org)
	if err != nil {
		return cl, err
	}
	if err := iam.CheckUserName(name); err != nil {
		return cl, err
	}
	cl.Principal = auth.Principal{Org: id, Kind: auth.User, ID: name}
	return cl, onlyToken(cl)
}

// claimApplication reads the claim of an API key, or of a person who works with
// an access token.
func claimApplication(cl records.Claim, username string) (records.Claim, error) {
	if username == UserAccessToken {
		cl.Principal.Kind = auth.Person
		return cl, onlyToken(cl)
	}
	org, ok := applications.OrgOfKey(username)
	if !ok {
		return cl, refusals.ErrNoClientKey
	}
	if org != cl.Principal.Org {
		return cl, refusals.ErrClientID
	}
	cl.Principal.ID = username
	return cl, onlyToken(cl)
}

// onlyToken checks that cl is proved by a password alone. A certificate is a
// device's: whoever presents one must be that device.
func onlyToken(cl records.Claim) error {
	switch {
	case cl.Cert != nil:
		return refusals.ErrStrayCert
	case !cl.HasToken:
		return refusals.ErrPassword
	}
	return nil
}

// orgOfServerName returns the organisation in "{org}.messaging.…".
func orgOfServerName(name string) (auth.OrgID, bool) {
	first, rest, _ := strings.Cut(strings.ToLower(name), ".")
	second, _, _ := strings.Cut(rest, ".")
	if second != "messaging" {
		return "", false
	}
	org, err := auth.ParseOrgID(first)
	return org, err == nil
}

// readClaim is parseClaim, and checks that the name which the client asked for was
// not given to another organisation.
func (r *Service) readClaim(ctx context.Context, c auth.Credentials) (records.Claim, error) {
	cl, err := parseClaim(c)
	if err != nil {
		return cl, err
	}
	org, ok, err := hostnames.OrgNamed(ctx, r.hostnames, c.ServerName)
	if err == nil && ok && org != cl.Principal.Org {
		err = refusals.ErrServerName
	}
	if err != nil && !errors.Is(err, refusals.ErrServerName) {
		err = iam.Outage.Wrap(err)
	}
	return cl, err
}
