// Package quickstart is the organisation of that name, in which anybody can try out a
// device without being known, as with the Watson IoT Platform. It is there only where the
// operator has switched it on.
//
// It promises that who is in it reaches nothing else: it has no state, no keys, no
// retained messages and no sessions that outlive their connection, its name cannot be
// that of an organisation, and its limits are its own. Who knows what a device calls
// itself sees what it sends; there are no secrets here.
package quickstart

import (
	"context"
	"iter"
	"net/netip"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/quota"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
)

// Org is the organisation. Others have six characters.
const Org auth.OrgID = "quickstart"

const credential = "none"

// Limits are what holds there, for a client and for all of them.
func Limits() quota.Limits {
	l := quota.Limits{}
	for limit, v := range map[quota.Limit]int64{
		quota.ClientPacket: 8 << 10, quota.ClientPayload: 4 << 10, quota.ClientMessageRate: 1, quota.ClientByteRate: 8 << 10,
		quota.ClientInflight: 10, quota.ClientSubscriptions: 10, quota.ClientOutbound: 64 << 10, quota.ClientConnections: 10,
		quota.OrgConnections: 500, quota.OrgMessageRate: 500, quota.OrgByteRate: 1 << 20, quota.OrgSubscriptions: 5000,
		quota.OrgSessions: 1, quota.OrgRetained: 1, quota.OrgQueue: 1, quota.OrgWillBytes: 1 << 10,
	} {
		l = l.With(limit, v)
	}
	return l
}

// A Verifier knows the clients of the organisation, and leaves all others to another.
type Verifier struct{ others auth.Verifier }

// Beside returns a Verifier that asks v about everybody else.
func Beside(v auth.Verifier) *Verifier { return &Verifier{v} }

// Verify implements auth.Verifier. A client that has a credential is refused: it has
// come to the wrong place, and what it sends could be seen.
func (v *Verifier) Verify(ctx context.Context, c auth.Credentials) (*auth.Grant, error) {
	if !ours(c.ClientID) {
		return v.others.Verify(ctx, c)
	}
	if c.HasPassword || c.Certificate != nil {
		return nil, errs.E(errs.Unauthenticated, "the organisation quickstart is for clients without a password or certificate")
	}
	return grant(c.ClientID, c.Remote.Addr())
}

// Begin implements auth.Verifier. Nobody has anything to prove here.
func (v *Verifier) Begin(ctx context.Context, c auth.Credentials, method string) (auth.Exchange, error) {
	if ours(c.ClientID) {
		return nil, auth.ErrMethod
	}
	return v.others.Begin(ctx, c, method)
}

// Renew implements auth.Verifier.
func (v *Verifier) Renew(ctx context.Context, r auth.Ref) (*auth.Grant, error) {
	switch {
	case r.Principal.Org != Org:
		return v.others.Renew(ctx, r)
	case r.Credential != credential:
		return nil, errs.E(errs.Unauthenticated, "the organisation quickstart has no registered clients")
	}
	return grant(r.Client, r.Address)
}

// Limits implements auth.Verifier.
func (v *Verifier) Limits(ctx context.Context, org auth.OrgID, typ string) (quota.Limits, error) {
	switch {
	case org != Org:
		return v.others.Limits(ctx, org, typ)
	case typ != "":
		return quota.Limits{}, nil
	}
	return Limits(), nil
}

// Changes implements auth.Verifier. Here nothing ever changes.
func (v *Verifier) Changes(ctx context.Context) iter.Seq2[auth.Change, error] {
	return v.others.Changes(ctx)
}

func ours(client string) bool {
	_, rest, _ := strings.Cut(client, ":")
	org, _, _ := strings.Cut(rest, ":")
	return org == string(Org)
}

// grant returns what a client may do by its identifier: a device sends events, and an
// application receives those of devices that it names.
func grant(client string, from netip.Addr) (*auth.Grant, error) {
	s := auth.Spec{
		Ref: auth.Ref{Principal: auth.Principal{Org: Org}, Client: client, Credential: credential, Address: from},
		// Anybody can have any name, and takes nothing over by it.
		Separate: true, OrgLimits: Limits(),
	}
	var err error
	switch l := strings.Split(client, ":"); {
	case len(l) == 4 && l[0] == "d" && auth.CheckName("device type", l[2]) == nil && auth.CheckName("device id", l[3]) == nil:
		own := "iot-2/type/" + l[2] + "/id/" + l[3] + "/"
		s.Principal.Kind, s.Principal.ID = auth.Device, l[2]+":"+l[3]
		s.Rewrites = []auth.Rewrite{{Client: "iot-2/", Org: own}}
		err = allow(&s, own+"evt/+/fmt/+", auth.Publish)
	case len(l) == 3 && l[0] == "a" && auth.CheckName("application id", l[2]) == nil:
		s.Principal.Kind, s.Principal.ID = auth.Application, l[2]
		s.Named = deviceLevel
		err = allow(&s, "iot-2/type/+/id/+/evt/+/fmt/+", auth.Subscribe, auth.Receive)
	default:
		err = errs.E(errs.Invalid, "client id must be d:quickstart:type:id or a:quickstart:app")
	}
	if err != nil {
		return nil, err
	}
	return auth.NewGrant(s), nil
}

// deviceLevel is where a topic names the device.
const deviceLevel = 4

func allow(s *auth.Spec, filter string, actions ...auth.Action) error {
	f, err := topic.ParseFilter(filter)
	for _, a := range actions {
		s.Rules = append(s.Rules, auth.Rule{Action: a, Filter: f})
	}
	return err
}
