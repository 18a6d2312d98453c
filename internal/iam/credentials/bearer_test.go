package credentials_test

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/credentials"
	"github.com/keepmq/keepmq/internal/iam/iamtest"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/verify"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/auth/authtest"
	"github.com/keepmq/keepmq/internal/mqtt/auth/jwt"
)

// A provider is an identity provider.
type provider struct {
	t   testing.TB
	w   *iamtest.World
	iss string
	kid string
	key *ecdsa.PrivateKey
}

// newProvider makes one that org accepts.
func newProvider(t testing.TB, w *iamtest.World, org auth.OrgID, name string) *provider {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	iamtest.Check(t, err)
	p := &provider{t: t, w: w, iss: "https://" + name + ".example.com", kid: "key of " + name, key: key}
	_, err = w.Credentials.CreateIssuer(t.Context(), w.Admin, credentials.Issuer{Org: org, Name: name, Issuer: p.iss, Audience: "keepmq",
		Algorithms: []string{"ES256"}, Keys: p.keys()})
	iamtest.Check(t, err)
	return p
}

func (p *provider) keys() jwt.Keys {
	p.t.Helper()
	b, err := json.Marshal(jose.JSONWebKeySet{Keys: []jose.JSONWebKey{{Key: p.key.Public(), KeyID: p.kid}}})
	iamtest.Check(p.t, err)
	k, err := jwt.ParseKeys(b)
	iamtest.Check(p.t, err)
	return k
}

// token returns a token of subject, with other claims as f wants them.
func (p *provider) token(subject string, f func(map[string]any)) string {
	p.t.Helper()
	claims := map[string]any{"iss": p.iss, "aud": "keepmq", "sub": subject, "exp": p.w.Clock.Now().Add(time.Hour).Unix()}
	if f != nil {
		f(claims)
	}
	b, err := json.Marshal(claims)
	iamtest.Check(p.t, err)
	s, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.ES256, Key: jose.JSONWebKey{Key: p.key, KeyID: p.kid}}, nil)
	iamtest.Check(p.t, err)
	jws, err := s.Sign(b)
	iamtest.Check(p.t, err)
	token, err := jws.CompactSerialize()
	iamtest.Check(p.t, err)
	return token
}

func TestBearer(t *testing.T) {
	s := iamtest.NewScene(t)
	idp, plainIDP := newProvider(t, s.World, s.IoT, "idp"), newProvider(t, s.World, s.Plain, "idp")
	iot := string(s.IoT)
	device := auth.Credentials{ClientID: "d:" + iot + ":t:d"}
	named := func(client, user string) auth.Credentials {
		return auth.Credentials{ClientID: client, HasUsername: true, Username: user}
	}
	for name, tc := range map[string]struct {
		c             auth.Credentials
		header, token string
		want          auth.Principal
	}{
		"device":             {device, "n,,", idp.token("t:d", nil), auth.Principal{Org: s.IoT, Kind: auth.Device, ID: "t:d"}},
		"device, y":          {device, "y,,", idp.token("t:d", nil), auth.Principal{Org: s.IoT, Kind: auth.Device, ID: "t:d"}},
		"device, user name":  {named(device.ClientID, verify.UserDeviceToken), "n,,", idp.token("t:d", nil), auth.Principal{Org: s.IoT, Kind: auth.Device, ID: "t:d"}},
		"device, to act as":  {device, "n,a=use-token-auth,", idp.token("t:d", nil), auth.Principal{Org: s.IoT, Kind: auth.Device, ID: "t:d"}},
		"gateway":            {auth.Credentials{ClientID: "g:" + iot + ":g:g"}, "n,,", idp.token("g:g", nil), auth.Principal{Org: s.IoT, Kind: auth.Gateway, ID: "g:g"}},
		"application":        {named("a:"+iot+":x", s.Application.Key), "n,,", idp.token(s.Application.Key, nil), s.Application.Principal()},
		"application, as":    {auth.Credentials{ClientID: "A:" + iot + ":x"}, "n,a=" + s.Application.Key + ",", idp.token(s.Application.Key, nil), s.Application.Principal()},
		"user":               {named("any", string(s.Plain)+"/ann"), "n,,", plainIDP.token("ann", nil), auth.Principal{Org: s.Plain, Kind: auth.User, ID: "ann"}},
		"user, to act as":    {auth.Credentials{ClientID: "any"}, "n,a=" + string(s.Plain) + "/ann,", plainIDP.token("ann", nil), auth.Principal{Org: s.Plain, Kind: auth.User, ID: "ann"}},
		"device, both":       {iamtest.With(device, func(c *auth.Credentials) { c.Certificate = s.Certificate }), "n,,", idp.token("t:d", nil), auth.Principal{Org: s.IoT, Kind: auth.Device, ID: "t:d"}},
		"a list of audience": {device, "n,,", idp.token("t:d", func(c map[string]any) { c["aud"] = []string{"x", "keepmq"} }), auth.Principal{Org: s.IoT, Kind: auth.Device, ID: "t:d"}},
	} {
		g, err := s.Bear(t.Context(), tc.c, tc.header, tc.token)
		if err != nil {
			t.Errorf("%s: %v", name, err)
			continue
		}
		end := g.Ref().Expires
		if g.Principal() != tc.want || end.After(s.Clock.Now().Add(time.Hour)) || end.Before(s.Clock.Now().Add(59*time.Minute)) {
			t.Errorf("%s: is %v until %v", name, g.Principal(), end)
		}
		if strings.Contains(g.Ref().Credential, tc.token) {
			t.Errorf("%s: the reference holds the token", name)
		}
		again, err := s.Verifier.Renew(t.Context(), g.Ref())
		iamtest.Check(t, err)
		if again.Ref() != g.Ref() {
			t.Errorf("%s: renewed as %+v, was %+v", name, again.Ref(), g.Ref())
		}
	}
	g, err := s.Bear(t.Context(), device, "n,,", idp.token("t:d", nil))
	iamtest.Check(t, err)
	s.Clock.Move(2 * time.Hour)
	_, err = s.Verifier.Renew(t.Context(), g.Ref())
	iamtest.WantCode(t, err, errs.Unauthenticated)
}

func TestBearerRefused(t *testing.T) {
	s := iamtest.NewScene(t)
	idp, twin, stranger := newProvider(t, s.World, s.IoT, "idp"), newProvider(t, s.World, s.Twin, "idp"), newProvider(t, s.World, s.Plain, "other")
	thief := *idp // who knows all but the key
	thief.key, _ = ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	iot := string(s.IoT)
	device := auth.Credentials{ClientID: "d:" + iot + ":t:d"}
	good := idp.token("t:d", nil)
	claim := func(name string, v any) string {
		return idp.token("t:d", func(c map[string]any) { c[name] = v })
	}
	answers := map[string]bool{}
	for name, tc := range map[string]struct {
		c             auth.Credentials
		header, token string
	}{
		"another device's token":       {device, "n,,", idp.token("t:behind", nil)},
		"a gateway's token":            {device, "n,,", idp.token("g:g", nil)},
		"a token of the twin":          {device, "n,,", twin.token("t:d", nil)},
		"a token of another":           {device, "n,,", stranger.token("t:d", nil)},
		"a forged token":               {device, "n,,", thief.token("t:d", nil)},
		"an expired token":             {device, "n,,", claim("exp", s.Clock.Now().Unix()-1)},
		"a token without end":          {device, "n,,", claim("exp", nil)},
		"a token for others":           {device, "n,,", claim("aud", "other")},
		"a token of tomorrow":          {device, "n,,", claim("nbf", s.Clock.Now().Unix()+3600)},
		"a token of nobody":            {device, "n,,", idp.token("", nil)},
		"an unknown device's":          {auth.Credentials{ClientID: "d:" + iot + ":t:nope"}, "n,,", idp.token("t:nope", nil)},
		"an unknown organisation's":    {auth.Credentials{ClientID: "d:nope00:t:d"}, "n,,", good},
		"a device as a gateway":        {auth.Credentials{ClientID: "g:" + iot + ":t:d"}, "n,,", good},
		"no token":                     {device, "n,,", ""},
		"a device's own token":         {device, "n,,", s.Device.Reveal()},
		"an access token":              {auth.Credentials{ClientID: "a:" + iot + ":x", HasUsername: true, Username: verify.UserAccessToken}, "n,,", s.Session.Reveal()},
		"as a person":                  {auth.Credentials{ClientID: "a:" + iot + ":x", HasUsername: true, Username: verify.UserAccessToken}, "n,,", idp.token(s.Person, nil)},
		"an application without name":  {auth.Credentials{ClientID: "a:" + iot + ":x"}, "n,,", idp.token(s.Application.Key, nil)},
		"to act as somebody":           {device, "n,a=" + s.Application.Key + ",", good},
		"two names":                    {iamtest.With(device, func(c *auth.Credentials) { c.HasUsername, c.Username = true, verify.UserDeviceToken }), "n,a=x,", good},
		"a password beside it":         {iamtest.DeviceLogin(s.IoT, "t:d", s.Device), "n,,", good},
		"another's certificate":        {iamtest.With(device, func(c *auth.Credentials) { c.Certificate = s.TwinDevCrt }), "n,,", good},
		"another's server name":        {iamtest.With(device, func(c *auth.Credentials) { c.ServerName = string(s.Twin) + ".messaging.example.org" }), "n,,", good},
		"channel binding":              {device, "p=tls-exporter,,", good},
		"no header":                    {device, "", good},
		"a token that is far too long": {device, "n,,", strings.Repeat("x", 20<<10)},
	} {
		g, err := s.Bear(t.Context(), tc.c, tc.header, tc.token)
		if err == nil || g != nil {
			t.Errorf("%s: let in as %v", name, g.Principal())
			continue
		}
		if errs.CodeOf(err) != errs.Unauthenticated {
			t.Errorf("%s: %v", name, err)
		}
		answers[authtest.Bare(err.Error())] = true
	}
	if len(answers) != 1 {
		t.Errorf("answers tell refusals apart: %v", answers)
	}
	for _, why := range []string{"its issuer is not registered here", "belongs to another client", "signature is wrong", "has expired", "wrong audience"} {
		if !strings.Contains(s.Log.String(), why) {
			t.Errorf("the log does not say: %s", why)
		}
	}
	if strings.Contains(s.Log.String(), good) || strings.Contains(s.Log.String(), good[:40]) {
		t.Error("a token is in the log")
	}
	_, err := s.Bear(t.Context(), device, "n,,", good)
	iamtest.Check(t, err)
}

// When its issuer is changed or deleted, nobody stays by a token of it.
func TestIssuerChanges(t *testing.T) {
	for name, change := range map[string]func(*iamtest.Scene, context.Context, *provider) error{
		"other keys": func(s *iamtest.Scene, ctx context.Context, p *provider) error {
			p.key, _ = ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
			_, err := s.Credentials.UpdateIssuer(ctx, s.Admin, credentials.Issuer{Org: s.IoT, Name: "idp", Keys: p.keys()}, nil)
			return err
		},
		"another audience": func(s *iamtest.Scene, ctx context.Context, _ *provider) error {
			_, err := s.Credentials.UpdateIssuer(ctx, s.Admin, credentials.Issuer{Org: s.IoT, Name: "idp", Audience: "x"}, nil)
			return err
		},
		"another claim": func(s *iamtest.Scene, ctx context.Context, _ *provider) error {
			_, err := s.Credentials.UpdateIssuer(ctx, s.Admin, credentials.Issuer{Org: s.IoT, Name: "idp", Claim: "x"}, nil)
			return err
		},
		"other algorithms": func(s *iamtest.Scene, ctx context.Context, _ *provider) error {
			_, err := s.Credentials.UpdateIssuer(ctx, s.Admin, credentials.Issuer{Org: s.IoT, Name: "idp", Algorithms: []string{"RS256"}}, nil)
			return err
		},
		"deleted": func(s *iamtest.Scene, ctx context.Context, _ *provider) error {
			return s.Credentials.DeleteIssuer(ctx, s.Admin, s.IoT, "idp")
		},
		"deleted and made again": func(s *iamtest.Scene, ctx context.Context, p *provider) error {
			if err := s.Credentials.DeleteIssuer(ctx, s.Admin, s.IoT, "idp"); err != nil {
				return err
			}
			_, err := s.Credentials.CreateIssuer(ctx, s.Admin, credentials.Issuer{Org: s.IoT, Name: "idp", Issuer: p.iss, Audience: "keepmq", Algorithms: []string{"ES256"}, Keys: p.keys()})
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := iamtest.NewScene(t)
			idp := newProvider(t, s.World, s.IoT, "idp")
			device := auth.Credentials{ClientID: "d:" + string(s.IoT) + ":t:d"}
			token := idp.token("t:d", nil)
			g, err := s.Bear(t.Context(), device, "n,,", token)
			iamtest.Check(t, err)
			reader := s.Core().Feed.Subscribe()
			defer s.Core().Feed.Unsubscribe(reader)
			iamtest.Check(t, change(s, t.Context(), idp))
			_, err = s.Verifier.Renew(t.Context(), g.Ref())
			iamtest.WantCode(t, err, errs.Unauthenticated)
			revoked := name == "other keys" || strings.HasPrefix(name, "deleted")
			if err := s.PublishesWill(t, g); (err != nil) != revoked {
				t.Errorf("its will: %v", err)
			}
			if p := <-reader.C; !p.Covers(g.Principal()) {
				t.Errorf("the change is told of %v", p)
			}
			if _, err := s.Bear(t.Context(), device, "n,,", token); (err == nil) != (name == "deleted and made again") {
				t.Errorf("the token: %v", err)
			}
			_, err = s.Verifier.Verify(t.Context(), iamtest.DeviceLogin(s.IoT, "t:d", s.Device))
			iamtest.Check(t, err) // who has a token of ours is not touched
		})
	}
}

// A token lets nobody in who is disabled or deleted.
func TestBearerOfTheGone(t *testing.T) {
	s := iamtest.NewScene(t)
	idp := newProvider(t, s.World, s.IoT, "idp")
	device, token := auth.Credentials{ClientID: "d:" + string(s.IoT) + ":t:d"}, idp.token("t:d", nil)
	g, err := s.Bear(t.Context(), device, "n,,", token)
	iamtest.Check(t, err)
	refused := func(code errs.Code) {
		t.Helper()
		_, err := s.Verifier.Renew(t.Context(), g.Ref())
		iamtest.WantCode(t, err, code)
		_, err = s.Bear(t.Context(), device, "n,,", token)
		iamtest.WantCode(t, err, errs.Unauthenticated)
	}
	iamtest.Check(t, s.Devices.SetDeviceDisabled(t.Context(), s.Admin, s.IoT, "t", "d", true))
	refused(errs.Unauthenticated)
	iamtest.Check(t, s.Devices.SetDeviceDisabled(t.Context(), s.Admin, s.IoT, "t", "d", false))
	iamtest.Check(t, s.Orgs.SetOrgDisabled(t.Context(), s.Admin, s.IoT, true))
	refused(errs.Unauthenticated)
	iamtest.Check(t, s.Orgs.SetOrgDisabled(t.Context(), s.Admin, s.IoT, false))
	iamtest.Check(t, s.Devices.DeleteDevice(t.Context(), s.Admin, s.IoT, "t", "d"))
	refused(errs.NotFound)
	s.NewDevice(t, records.Device{Org: s.IoT, Type: "t", ID: "d"}) // another one of that name
	_, err = s.Verifier.Renew(t.Context(), g.Ref())
	iamtest.WantCode(t, err, errs.Unauthenticated)
}

// What cannot be checked is refused, and not called wrong.
func TestBearerUnchecked(t *testing.T) {
	s := iamtest.NewScene(t)
	idp := newProvider(t, s.World, s.IoT, "idp")
	s.DB.Fail(iamtest.ErrDisk)
	_, err := s.Bear(t.Context(), auth.Credentials{ClientID: "d:" + string(s.IoT) + ":t:d"}, "n,,", idp.token("t:d", nil))
	iamtest.WantCode(t, err, errs.Unavailable)
}

func TestIssuerBounds(t *testing.T) {
	w := iamtest.NewWorld(t)
	org, other := w.NewOrg(t, records.ProfileIoT2), w.NewOrg(t, records.ProfileIoT2)
	p := newProvider(t, w, org, "one")
	newProvider(t, w, other, "one") // organisations do not meet
	good := credentials.Issuer{Org: org, Name: "two", Issuer: "https://two.example.com", Audience: "a", Algorithms: []string{"ES256"}, Keys: p.keys()}
	for why, f := range map[string]func(*credentials.Issuer){
		"name":       func(i *credentials.Issuer) { i.Name = "a b" },
		"no name":    func(i *credentials.Issuer) { i.Name = "" },
		"no issuer":  func(i *credentials.Issuer) { i.Issuer = "" },
		"issuer":     func(i *credentials.Issuer) { i.Issuer = "a\x00" },
		"audience":   func(i *credentials.Issuer) { i.Audience = strings.Repeat("x", 501) },
		"claim":      func(i *credentials.Issuer) { i.Claim = strings.Repeat("x", 101) },
		"algorithms": func(i *credentials.Issuer) { i.Algorithms = []string{"none"} },
		"keys":       func(i *credentials.Issuer) { i.Keys = jwt.Keys{} },
	} {
		i := good
		f(&i)
		_, err := w.Credentials.CreateIssuer(t.Context(), w.Admin, i)
		iamtest.WantCode(t, err, errs.Invalid)
		if why == "name" || why == "no name" || why == "no issuer" || why == "keys" {
			continue // there is no way to ask for it
		}
		i.Name = "one"
		_, err = w.Credentials.UpdateIssuer(t.Context(), w.Admin, i, nil)
		iamtest.WantCode(t, err, errs.Invalid)
	}
	same := good
	same.Issuer = p.iss
	_, err := w.Credentials.CreateIssuer(t.Context(), w.Admin, same)
	iamtest.WantCode(t, err, errs.Conflict)
	made, err := w.Credentials.CreateIssuer(t.Context(), w.Admin, good)
	iamtest.Check(t, err)
	made.Issuer = p.iss
	_, err = w.Credentials.UpdateIssuer(t.Context(), w.Admin, made, nil)
	iamtest.WantCode(t, err, errs.Conflict)
	for i := range credentials.MaxIssuers - 2 {
		good.Name, good.Issuer = "n-"+string(rune('a'+i)), "https://"+string(rune('a'+i))
		_, err := w.Credentials.CreateIssuer(t.Context(), w.Admin, good)
		iamtest.Check(t, err)
	}
	good.Name, good.Issuer = "more", "https://more"
	_, err = w.Credentials.CreateIssuer(t.Context(), w.Admin, good)
	iamtest.WantCode(t, err, errs.Exhausted)
	all, next, err := w.Credentials.Issuers(t.Context(), w.Admin, org, iam.Page{Limit: 10})
	iamtest.Check(t, err)
	rest, _, err := w.Credentials.Issuers(t.Context(), w.Admin, org, iam.Page{Limit: 10, After: next})
	iamtest.Check(t, err)
	if len(all) != 10 || len(rest) != credentials.MaxIssuers-10 {
		t.Errorf("pages of %d and %d", len(all), len(rest))
	}
	iamtest.Check(t, w.Orgs.DeleteOrg(t.Context(), w.Admin, org))
}
