package iamtest

import (
	"context"
	"crypto/x509"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/verify"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// A Scene is a World with a client of every kind in the organisations IoT and Plain,
// and the same device id in the organisation Twin.
type Scene struct {
	*World
	IoT, Plain, Twin                     auth.OrgID
	Device, Gateway, TwinDevice, User    secret.String
	Application                          records.Application
	ApplicationToken, Session            secret.String
	Person                               string
	Certificate, GatewayCert, TwinDevCrt *x509.Certificate
}

// NewScene returns a Scene in a new folder.
func NewScene(t testing.TB) *Scene {
	t.Helper()
	s := &Scene{World: NewWorld(t)}
	ctx := t.Context()
	s.IoT, s.Device = s.Simple(t)
	s.NewType(t, s.IoT, "g", records.ClassGateway)
	s.Gateway = s.NewDevice(t, records.Device{Org: s.IoT, Type: "g", ID: "g"})
	s.NewDevice(t, records.Device{Org: s.IoT, Type: "t", ID: "behind", Gateway: "g:g"})
	s.Twin, s.TwinDevice = s.Simple(t)
	s.Plain = s.NewOrg(t, records.ProfilePlain)
	var err error
	_, s.User, err = s.Users.CreateUser(ctx, s.Admin, records.User{Org: s.Plain, Name: "ann"})
	require.OK(t, err)
	s.Application, s.ApplicationToken = s.NewApplication(t, s.IoT)
	b := s.Bootstrapped(t)
	s.Person = b.Administrator.ID
	s.Join(t, s.IoT, s.Person, "member")
	s.Session, _ = s.SignIn(t, b.CLICode)
	s.Certificate, s.TwinDevCrt = s.Enrolled(t, s.IoT), s.Enrolled(t, s.Twin)
	chain, err := s.Enrolment.Enrol(ctx, s.NewEnrolment(t, s.IoT, "g", "g"), records.DeviceName{}, NewCSR(t), "")
	require.OK(t, err)
	s.GatewayCert = chain[0]
	return s
}

// Good returns every kind of valid credentials by name, each with the principal that it authenticates.
func (s *Scene) Good() map[string]struct {
	C    auth.Credentials
	Want auth.Principal
} {
	iot := string(s.IoT)
	type row = struct {
		C    auth.Credentials
		Want auth.Principal
	}
	device := auth.Principal{Org: s.IoT, Kind: auth.Device, ID: "t:d"}
	return map[string]row{
		"device":             {DeviceLogin(s.IoT, "t:d", s.Device), device},
		"same id in another": {DeviceLogin(s.Twin, "t:d", s.TwinDevice), auth.Principal{Org: s.Twin, Kind: auth.Device, ID: "t:d"}},
		"gateway":            {Login("g:"+iot+":g:g", verify.UserDeviceToken, s.Gateway), auth.Principal{Org: s.IoT, Kind: auth.Gateway, ID: "g:g"}},
		"application":        {Login("a:"+iot+":x", s.Application.Key, s.ApplicationToken), s.Application.Principal()},
		"scalable":           {Login("A:"+iot+":x", s.Application.Key, s.ApplicationToken), s.Application.Principal()},
		"instance":           {Login("A:"+iot+":x:i1", s.Application.Key, s.ApplicationToken), s.Application.Principal()},
		"plain user":         {Login("anything at all", string(s.Plain)+"/ann", s.User), auth.Principal{Org: s.Plain, Kind: auth.User, ID: "ann"}},
		"no client id":       {Login("", string(s.Plain)+"/ann", s.User), auth.Principal{Org: s.Plain, Kind: auth.User, ID: "ann"}},
		"person":             {Login("a:"+iot+":cli", verify.UserAccessToken, s.Session), auth.Principal{Org: s.IoT, Kind: auth.Person, ID: s.Person}},
		"certificate":        {CertLogin(s.IoT, "t:d", s.Certificate), device},
		"certificate, name": {With(CertLogin(s.IoT, "t:d", s.Certificate), func(c *auth.Credentials) {
			c.HasUsername, c.Username = true, verify.UserDeviceToken
		}), device},
		"certificate, token": {With(DeviceLogin(s.IoT, "t:d", s.Device), func(c *auth.Credentials) { c.Certificate = s.Certificate }), device},
		"gateway certificate": {auth.Credentials{ClientID: "g:" + iot + ":g:g", Certificate: s.GatewayCert},
			auth.Principal{Org: s.IoT, Kind: auth.Gateway, ID: "g:g"}},
		"server name":       {With(DeviceLogin(s.IoT, "t:d", s.Device), func(c *auth.Credentials) { c.ServerName = iot + ".messaging.example.org" }), device},
		"other server name": {With(DeviceLogin(s.IoT, "t:d", s.Device), func(c *auth.Credentials) { c.ServerName = "mqtt.example.org" }), device},
	}
}

// A Held is a World for tests of rights: an organisation with a device in a group and one
// that is in none, an owner, and a member who made an API key.
type Held struct {
	*World
	Org    auth.OrgID
	Member iam.Actor
	Key    records.Application
	Token  secret.String
}

// NewHeld returns a Held in a new folder.
func NewHeld(t *testing.T) *Held {
	t.Helper()
	h := &Held{World: NewWorld(t)}
	ctx := t.Context()
	h.Org, _ = h.Simple(t)
	h.NewDevice(t, records.Device{Org: h.Org, Type: "t", ID: "other"})
	_, err := h.Devices.CreateGroup(ctx, h.Admin, records.Group{Org: h.Org, ID: "hall"})
	require.OK(t, err)
	require.OK(t, h.Devices.ChangeGroupDevices(ctx, h.Admin, h.Org, "hall", []records.DeviceName{{Type: "t", ID: "d"}}, nil))
	h.NewPerson(t, "ann")
	h.Member = h.Join(t, h.Org, "ann", "PD_DEVELOPER_USER")
	h.Key, h.Token, err = h.Applications.CreateApplication(ctx, h.Member, records.Application{Org: h.Org})
	require.OK(t, err)
	return h
}

// Actor returns the member's API key as an actor.
func (h *Held) Actor() iam.Actor { return iam.Actor{Principal: h.Key.Principal()} }

// These are topics of the two devices of a Held.
const (
	EventOfD     = "iot-2/type/t/id/d/evt/e/fmt/json"
	EventOfOther = "iot-2/type/t/id/other/evt/e/fmt/json"
	CommandToD   = "iot-2/type/t/id/d/cmd/c/fmt/json"
)

// CreateApplicationRights is CreateApplication without the token.
func (h *Held) CreateApplicationRights(ctx context.Context, a iam.Actor, p records.Application) (records.Application, error) {
	p, _, err := h.Applications.CreateApplication(ctx, a, p)
	return p, err
}

// Plants returns a World with the plain organisations plant1, which is the default, and plant2.
func Plants(t *testing.T) *World {
	t.Helper()
	w := NewWorld(t)
	w.Bootstrapped(t)
	for _, id := range []auth.OrgID{"plant1", "plant2"} {
		_, err := w.Orgs.CreateOrg(t.Context(), w.Admin, records.Org{ID: id, Profile: records.ProfilePlain})
		require.OK(t, err)
	}
	require.OK(t, w.Hostnames.SetDefaultOrg(t.Context(), w.Admin, "plant1"))
	return w
}
