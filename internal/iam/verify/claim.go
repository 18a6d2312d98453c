package verify

import (
	"context"
	"errors"
	"strings"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/applications"
	"github.com/keepmq/keepmq/internal/iam/authorities"
	"github.com/keepmq/keepmq/internal/iam/hostnames"
	"github.com/keepmq/keepmq/internal/iam/profile"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/refusals"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/pki/ca"
)

// The user names that say what the password is.
const (
	UserDeviceToken = "use-token-auth"
	UserAccessToken = "use-access-token"
	userEnrolment   = "use-enrolment-token"
)

// parseClaim reads credentials, and decides on their one organisation. It looks at nothing
// but them and the directory. by is the organisation's authority of the certificate, or nil.
func parseClaim(c auth.Credentials, d *hostnames.Directory, by *authorities.Signer) (records.Claim, error) {
	if !c.HasUsername {
		c.Username = ""
	}
	host := d.OrgOfHost(c.ServerName)
	cl, err := claimOf(c, d, host, by)
	cl.Address = c.Remote.Addr().Unmap()
	if by != nil {
		cl.SignedBy, cl.Intermediates = by.ID, by.Intermediates
	}
	noProof := errors.Is(err, refusals.ErrNoProof) || errors.Is(err, refusals.ErrPassword)
	if c.UnknownCertificate && noProof {
		err = refusals.ErrUnknownCert
	}
	if err != nil {
		return cl, err
	}
	if host != "" && host != cl.Principal.Org {
		return cl, refusals.ErrServerName
	}
	return cl, nil
}

// parsePasswordClaim is parseClaim for a plain CONNECT. Beside a device's certificate, it ignores the user name
// that the firmware may still send. Only a client that signs in Watson's way must be who it says.
func parsePasswordClaim(c auth.Credentials, d *hostnames.Directory, by *authorities.Signer) (records.Claim, error) {
	device, ok := certifiedDevice(c, by)
	if !ok {
		return parseClaim(c, d, by)
	}
	return claimDevice(c, d, by, device)
}

// claimDevice reads the claim of a client whose certificate is that of device.
func claimDevice(c auth.Credentials, d *hostnames.Directory, by *authorities.Signer, device auth.Principal) (records.Claim, error) {
	if !c.HasUsername {
		c.Username = ""
	}
	id, err := profile.ParseClientID(c.ClientID)
	isOwnID := err == nil && device == auth.Principal{Org: id.Org, Kind: id.Kind, ID: id.Type + ":" + id.ID}
	if err == nil && isWatsonUser(c, d, id) && (c.Username != "" || !isOwnID) {
		return parseClaim(c, d, by)
	}
	cl := records.Claim{
		Principal: device, Client: c.ClientID, Address: c.Remote.Addr().Unmap(),
		Cert: c.Certificate, HasToken: c.HasPassword, Token: c.Password, TokenOptional: true,
	}
	if by != nil {
		cl.SignedBy, cl.Intermediates = by.ID, by.Intermediates
	}
	if host := d.OrgOfHost(c.ServerName); host != "" && host != device.Org {
		return cl, refusals.ErrServerName
	}
	if !isOwnID && !d.HasUsers(device.Org) {
		return cl, errNotOwnID
	}
	return cl, nil
}

var errNotOwnID = errors.New("the client id must name the certificate's device, as d:ORG:TYPE:ID")

func claimOf(c auth.Credentials, d *hostnames.Directory, host auth.OrgID, by *authorities.Signer) (records.Claim, error) {
	if by != nil && by.Identity.IsName() {
		return claimCertified(c, d, by)
	}
	cl := records.Claim{Client: c.ClientID, HasToken: c.HasPassword, Token: c.Password, Cert: c.Certificate}
	id, err := profile.ParseClientID(c.ClientID)
	watson := err == nil
	if watson && isWatsonUser(c, d, id) {
		return claimWatson(cl, c)
	}
	if device, ok := certifiedDevice(c, by); ok && d.HasUsers(device.Org) && !namesSomebody(c) && !c.HasPassword {
		cl.Principal = device
		return cl, nil
	}
	org, name := d.Resolve(host, c.Username)
	prefixed := name != c.Username
	switch {
	case org == "" && c.HasUsername && c.Username != UserDeviceToken && !watson:
		return cl, refusals.ErrNoOrg
	case org == "", watson && !prefixed && !d.HasUsers(org):
		return claimWatson(cl, c) // for the reason that fits such a client
	case name != "":
		return claimUser(cl, org, name)
	}
	cl.Principal = auth.Principal{Org: org, Kind: auth.Anonymous}
	switch {
	case c.HasPassword || c.Certificate != nil:
		return cl, errNoUserName
	case c.UnknownCertificate && !d.Orgs[org].Hemtjanst:
		return cl, refusals.ErrUnknownCert
	}
	return cl, nil
}

// namesSomebody reports whether a client has sent a user name. AWS's device SDKs send metrics in its
// place, such as "?SDK=JavaScript&Version=2.2.16".
func namesSomebody(c auth.Credentials) bool {
	return c.HasUsername && !strings.HasPrefix(c.Username, "?SDK=")
}

var errNoUserName = errors.New("a user name is required")

// isWatsonUser reports whether the user name belongs to a client id of Watson's form. With
// any other name, the client id is the client's own affair.
func isWatsonUser(c auth.Credentials, d *hostnames.Directory, id profile.ClientID) bool {
	switch c.Username {
	case "":
		return d.Default == "" || d.Knows(id.Org)
	case UserDeviceToken, UserAccessToken, userEnrolment:
		return true
	}
	_, isKey := applications.OrgOfKey(c.Username)
	return isKey && id.Kind == auth.Application
}

// certifiedDevice returns the device that a certificate names in our own form or in Watson's.
func certifiedDevice(c auth.Credentials, by *authorities.Signer) (auth.Principal, bool) {
	if c.Certificate == nil || by != nil && by.Identity != ca.IdentityWatson {
		return auth.Principal{}, false
	}
	p, err := ca.PrincipalOf(c.Certificate)
	if by != nil {
		p, err = ca.OutsidePrincipal(c.Certificate, by.Org)
	}
	return p, err == nil
}

// claimCertified reads the claim of a client whose certificate has its name. The name is
// taken whole, in the authority's organisation. As in Mosquitto, a user name and a password
// are ignored; only a device that signs in Watson's way must be who it says.
func claimCertified(c auth.Credentials, d *hostnames.Directory, by *authorities.Signer) (records.Claim, error) {
	cl := records.Claim{Principal: auth.Principal{Org: by.Org}, Client: c.ClientID, Cert: c.Certificate}
	name := by.Identity.NameIn(c.Certificate)
	if iam.CheckUserName(name) != nil {
		return cl, refusals.ErrNoName
	}
	cl.Principal.Kind, cl.Principal.ID, cl.Name = auth.User, name, name
	id, err := profile.ParseClientID(c.ClientID)
	if err == nil && id.Kind != auth.Application && d.Knows(id.Org) && (c.Username == "" || c.Username == UserDeviceToken) {
		cl.Expected = auth.Principal{Org: id.Org, Kind: id.Kind, ID: id.Type + ":" + id.ID}
		cl.HasToken, cl.Token = c.HasPassword, c.Password
	}
	return cl, nil
}

// claimWatson reads the claim of a client whose client id says who it is.
func claimWatson(cl records.Claim, c auth.Credentials) (records.Claim, error) {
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

// claimUser reads the claim of a client with a user name and a password.
func claimUser(cl records.Claim, org auth.OrgID, name string) (records.Claim, error) {
	cl.Principal.Org = org
	if err := iam.CheckUserName(name); err != nil {
		return cl, err
	}
	cl.Principal.Kind, cl.Principal.ID, cl.Name = auth.User, name, name
	if !cl.HasToken && cl.Cert == nil {
		return cl, refusals.ErrPassword
	}
	return cl, nil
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

// readClaim is parseClaim with the current directory, authorities and registered certificates.
func (r *Service) readClaim(ctx context.Context, c auth.Credentials) (records.Claim, error) {
	return r.readWith(ctx, c, func(c auth.Credentials, d *hostnames.Directory, t trust) (records.Claim, error) {
		return parseClaim(c, d, t.signer)
	})
}

// readPasswordClaim is the same for parsePasswordClaim.
func (r *Service) readPasswordClaim(ctx context.Context, c auth.Credentials) (records.Claim, error) {
	return r.readWith(ctx, c, func(c auth.Credentials, d *hostnames.Directory, t trust) (records.Claim, error) {
		if t.registered.ID != "" {
			return claimDevice(c, d, nil, t.registered)
		}
		return parsePasswordClaim(c, d, t.signer)
	})
}

type claimParser func(auth.Credentials, *hostnames.Directory, trust) (records.Claim, error)

func (r *Service) readWith(ctx context.Context, c auth.Credentials, parse claimParser) (records.Claim, error) {
	d, err := r.hostnames.Directory(ctx)
	var t trust
	if err == nil && c.Certificate != nil {
		t, err = r.trustIn(ctx, c, d)
	}
	if err != nil {
		cl, _ := parseClaim(c, new(hostnames.Directory), nil) // as far as it says anything
		return cl, iam.Outage.Wrap(err)
	}
	if t.elsewhere || t.unusable != nil { // as if nobody knew it
		c.Certificate, c.Intermediates, c.UnknownCertificate = nil, nil, true
	}
	cl, err := parse(c, d, t)
	cl.Registered = t.registered
	if err != nil && t.unusable != nil && !c.HasPassword {
		if cl.Principal.Org != t.unusable.Org { // the reason is for that organisation alone
			cl.Principal = auth.Principal{Org: t.unusable.Org}
		}
		return cl, t.unusable
	}
	if err != nil && t.elsewhere && cl.Principal.Org == "" {
		err = errNoOrgForCertificate
	}
	return cl, err
}
