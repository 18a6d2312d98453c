package hostnames_test

import (
	"bytes"
	"crypto/x509"
	"encoding/pem"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/hostnames"
	"github.com/keepmq/keepmq/internal/iam/iamtest"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/verify"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/auth/authtest"
)

func TestServerCertificates(t *testing.T) {
	s := iamtest.NewScene(t)
	ctx := t.Context()
	own := string(s.IoT) + ".messaging.example.org"
	shown := func() []string {
		t.Helper()
		all, err := s.Hostnames.ShownCertificates(ctx)
		iamtest.Check(t, err)
		var names []string
		for _, c := range all {
			if c.Org != string(s.IoT) || c.Certificate.PrivateKey == nil || len(c.Certificate.Certificate) != 2 {
				t.Errorf("%s: %d certificates", c.Org, len(c.Certificate.Certificate))
			}
			names = append(names, c.Names...)
		}
		slices.Sort(names)
		return names
	}
	want := func(names ...string) {
		t.Helper()
		slices.Sort(names)
		if got := shown(); !slices.Equal(got, names) {
			t.Errorf("shown for %q, want %q", got, names)
		}
	}
	// A request is for the names of the organisation, and its key shows up nowhere.
	iamtest.Check(t, s.Hostnames.GiveServerName(ctx, s.Admin, s.IoT, "MQTT.customer.example.com."))
	asked, err := s.Hostnames.RequestServerCertificate(ctx, s.Admin, s.IoT)
	iamtest.Check(t, err)
	block, _ := pem.Decode(asked.Request)
	request, err := x509.ParseCertificateRequest(block.Bytes)
	iamtest.Check(t, err)
	if !slices.Equal(request.DNSNames, []string{own, "mqtt.customer.example.com"}) || request.Subject.CommonName != own {
		t.Errorf("the request is for %q", request.DNSNames)
	}
	want()
	done, err := s.Hostnames.CompleteServerCertificate(ctx, s.Admin, s.IoT, asked.ID, iamtest.SignRequest(asked.Request, own))
	iamtest.Check(t, err)
	if !slices.Equal(done.Names, []string{own}) {
		t.Errorf("shown for %q", done.Names)
	}
	want(own)
	chain, key := iamtest.ServerPair("*.customer.example.com", "stranger.example.com")
	up, err := s.Hostnames.UploadServerCertificate(ctx, s.Admin, s.IoT, chain, key)
	iamtest.Check(t, err)
	want("mqtt.customer.example.com", own)
	all, names, err := s.Hostnames.ServerCertificates(ctx, s.Admin, s.IoT)
	if iamtest.Check(t, err); len(all) != 2 || len(names) != 2 {
		t.Errorf("%d certificates, names %q", len(all), names)
	}
	iamtest.Check(t, s.Orgs.SetOrgDisabled(ctx, s.Admin, s.IoT, true))
	want()
	iamtest.Check(t, s.Orgs.SetOrgDisabled(ctx, s.Admin, s.IoT, false))
	iamtest.Check(t, s.Hostnames.TakeServerName(ctx, s.Admin, s.IoT, "mqtt.customer.example.com"))
	want(own)
	s.Clock.Move(2 * time.Hour)
	want() // it is over
	s.Clock.Move(-2 * time.Hour)

	// What is refused.
	_, otherKey := iamtest.ServerPair(own)
	strange, strangeKey := iamtest.ServerPair("stranger.example.com")
	goodChain, goodKey := iamtest.ServerPair(own)
	turned := append(bytes.Clone(goodChain[bytes.LastIndex(goodChain, []byte("-----BEGIN")):]), goodChain[:bytes.LastIndex(goodChain, []byte("-----BEGIN"))]...)
	unrelated := append(bytes.Clone(goodChain[:bytes.LastIndex(goodChain, []byte("-----BEGIN"))]), strange...)
	upload := func(a iam.Actor, org auth.OrgID, chain []byte, key secret.String) error {
		return iamtest.Second(s.Hostnames.UploadServerCertificate(ctx, a, org, chain, key))
	}
	s.NewPerson(t, "reader")
	reader := s.Join(t, s.IoT, "reader", rbac.Reader)
	for name, tc := range map[string]struct {
		err  error
		code errs.Code
		says string
	}{
		"another key":             {upload(s.Admin, s.IoT, goodChain, otherKey), errs.Invalid, "belongs to its first certificate"},
		"no key":                  {upload(s.Admin, s.IoT, goodChain, secret.String{}), errs.Invalid, "belongs to"},
		"other names":             {upload(s.Admin, s.IoT, strange, strangeKey), errs.Invalid, "none of the names of this organisation: " + own},
		"turned round":            {upload(s.Admin, s.IoT, turned, goodKey), errs.Invalid, ""},
		"unrelated chain":         {upload(s.Admin, s.IoT, unrelated, goodKey), errs.Invalid, "is not signed by the next one"},
		"garbage":                 {upload(s.Admin, s.IoT, []byte("-----BEGIN"), goodKey), errs.Invalid, ""},
		"no permission":           {upload(reader, s.IoT, goodChain, goodKey), errs.Denied, ""},
		"another organisation":    {iamtest.Second(s.Hostnames.CompleteServerCertificate(ctx, s.Admin, s.Twin, asked.ID, goodChain)), errs.NotFound, ""},
		"not of the request":      {iamtest.Second(s.Hostnames.CompleteServerCertificate(ctx, s.Admin, s.IoT, asked.ID, goodChain)), errs.Invalid, ""},
		"unknown":                 {s.Hostnames.DeleteServerCertificate(ctx, s.Admin, s.IoT, "nope"), errs.NotFound, ""},
		"delete of another":       {s.Hostnames.DeleteServerCertificate(ctx, s.Admin, s.Twin, up.ID), errs.NotFound, ""},
		"name by a member":        {s.Hostnames.GiveServerName(ctx, iam.Actor{Principal: reader.Principal}, s.IoT, "a.example.com"), errs.Denied, ""},
		"the installation's":      {s.Hostnames.GiveServerName(ctx, s.Admin, s.IoT, "example.org"), errs.Invalid, "is reserved"},
		"below it":                {s.Hostnames.GiveServerName(ctx, s.Admin, s.IoT, "x.example.org"), errs.Invalid, "is reserved"},
		"another own name":        {s.Hostnames.GiveServerName(ctx, s.Admin, s.IoT, "own.example.net"), errs.Invalid, "is reserved"},
		"an organisation's":       {s.Hostnames.GiveServerName(ctx, s.Admin, s.IoT, string(s.Twin)+".messaging.elsewhere.com"), errs.Invalid, "is reserved"},
		"a wildcard":              {s.Hostnames.GiveServerName(ctx, s.Admin, s.IoT, "*.example.com"), errs.Invalid, "host name"},
		"an address":              {s.Hostnames.GiveServerName(ctx, s.Admin, s.IoT, "192.0.2.1"), errs.Invalid, "host name"},
		"a name it does not have": {s.Hostnames.TakeServerName(ctx, s.Admin, s.IoT, "a.example.com"), errs.NotFound, ""},
	} {
		if tc.err == nil || errs.CodeOf(tc.err) != tc.code || !strings.Contains(errs.Message(tc.err), tc.says) {
			t.Errorf("%s: %v", name, tc.err)
		}
	}
	iamtest.Check(t, s.Hostnames.GiveServerName(ctx, s.Admin, s.Twin, "twin.example.com"))
	iamtest.WantCode(t, s.Hostnames.GiveServerName(ctx, s.Admin, s.IoT, "twin.example.com"), errs.Conflict)
	for range hostnames.MaxServerCertificates - 2 {
		iamtest.Check(t, iamtest.Second(s.Hostnames.RequestServerCertificate(ctx, s.Admin, s.IoT)))
	}
	iamtest.WantCode(t, iamtest.Second(s.Hostnames.RequestServerCertificate(ctx, s.Admin, s.IoT)), errs.Exhausted)
	iamtest.Check(t, s.Hostnames.DeleteServerCertificate(ctx, s.Admin, s.IoT, asked.ID))
	want()
	if strings.Contains(s.Log.String(), "PRIVATE KEY") {
		t.Error("a key is in the log")
	}
}

// A name that was given to an organisation lets nobody of another one in.
func TestGivenNamesAreFor(t *testing.T) {
	s := iamtest.NewScene(t)
	ctx := t.Context()
	const name = "mqtt.customer.example.com"
	login := s.Good()["device"].C
	login.ServerName = "MQTT.customer.example.com"
	twin := iamtest.DeviceLogin(s.Twin, "t:d", s.TwinDevice)
	twin.ServerName = name
	connect := func(c auth.Credentials) error { return iamtest.Second(s.Verifier.Verify(ctx, c)) }
	iamtest.Check(t, connect(twin)) // it is nobody's yet
	iamtest.Check(t, s.Hostnames.GiveServerName(ctx, s.Admin, s.IoT, name))
	iamtest.Check(t, connect(login))
	iamtest.WantCode(t, connect(twin), errs.Unauthenticated)
	x, err := s.Verifier.Begin(ctx, iamtest.With(twin, func(c *auth.Credentials) { c.HasPassword = false }), auth.MethodSCRAM)
	iamtest.Check(t, err)
	_, _, err = x.Step(ctx, authtest.NewSCRAM(verify.UserDeviceToken, s.TwinDevice.Reveal()).Hello())
	iamtest.WantCode(t, err, errs.Unauthenticated)
	s.Core().Forget(iam.Effect{Names: true})
	s.DB.Fail(iamtest.ErrDisk)
	iamtest.WantCode(t, connect(login), errs.Unavailable)
	s.DB.Fail(nil)
	iamtest.Check(t, s.Hostnames.TakeServerName(ctx, s.Admin, s.IoT, name))
	iamtest.Check(t, connect(twin))
	iamtest.Check(t, s.Hostnames.GiveServerName(ctx, s.Admin, s.IoT, name))
	iamtest.WantCode(t, connect(twin), errs.Unauthenticated)
	iamtest.Check(t, s.Orgs.DeleteOrg(ctx, s.Admin, s.IoT))
	iamtest.Check(t, connect(twin))
}
