package leavers_test

import (
	"crypto/x509"
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/credentials"
	"github.com/keepmq/keepmq/internal/iam/enrolment"
	"github.com/keepmq/keepmq/internal/iam/iamtest"
	"github.com/keepmq/keepmq/internal/iam/leavers"
	"github.com/keepmq/keepmq/internal/iam/members"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

var undecided = leavers.Choices{Default: leavers.Choice{Action: leavers.HandOver}}

func (f firm) refuses(c leavers.Choices, parts ...string) {
	f.t.Helper()
	_, err := f.Leavers.Remove(f.t.Context(), f.Admin, f.Org, "ann", c)
	iamtest.WantCode(f.t, err, errs.Conflict)
	wantText(f.t, errs.Message(err), parts...)
}

func (f firm) wantConnects(id string, token secret.String, want bool) {
	f.t.Helper()
	if _, err := f.Verifier.Verify(f.t.Context(), iamtest.DeviceLogin(f.Org, "t:"+id, token)); (err == nil) != want {
		f.t.Errorf("want %s to connect = %v: %v", id, want, err)
	}
}

func TestHandOverNeedsAChoiceForEachSecret(t *testing.T) {
	f := newFirm(t)
	f.refuses(undecided, f.Key.Key, "--new-tokens", "--keep-tokens")
	f.refuses(leavers.Choices{Default: renewAll.Default, Items: map[string]leavers.Choice{"key:" + f.Key.Key: undecided.Default}}, f.Key.Key)
	both := leavers.Choices{Default: leavers.Choice{Action: leavers.HandOver, NewToken: true, KeepToken: true}}
	iamtest.WantCode(t, iamtest.Second(f.Leavers.Remove(t.Context(), f.Admin, f.Org, "ann", both)), errs.Invalid)
	f.wantSeen(f.Key.Key, f.Token, "d", "other")
	renewed := f.remove(renewAll)[f.Key.Key].Token
	f.wantSeen(f.Key.Key, f.Token)
	f.wantSeen(f.Key.Key, renewed, "d", "other")
}

func TestPlainRemovalIsRefusedWhileASecretIsKnown(t *testing.T) {
	f, ctx := newFirm(t), t.Context()
	require.OK(t, f.Applications.DeleteApplication(ctx, f.Admin, f.Org, f.Key.Key))
	require.OK(t, iamtest.Third(f.Devices.CreateDevice(ctx, f.Member, records.Device{Org: f.Org, Type: "t", ID: "hers"})))
	err := f.Members.RemoveMember(ctx, f.Admin, f.Org, "ann")
	iamtest.WantCode(t, err, errs.Conflict)
	wantText(t, errs.Message(err), "t:hers")
	require.OK(t, f.Members.RemoveMember(ctx, f.Member, f.Org, "ann")) // nobody is kept from leaving
}

func TestDeviceTokensThatTheMemberWasShown(t *testing.T) {
	for _, choice := range []string{leavers.End, leavers.Keep} {
		t.Run(choice, func(t *testing.T) {
			f, ctx := newFirm(t), t.Context()
			create := func(by iam.Actor, id string) secret.String {
				_, token, err := f.Devices.CreateDevice(ctx, by, records.Device{Org: f.Org, Type: "t", ID: id})
				require.OK(t, err)
				return token
			}
			rotate := func(by iam.Actor, id string, overlap time.Duration) secret.String {
				who := auth.Principal{Org: f.Org, Kind: auth.Device, ID: "t:" + id}
				return require.Value(f.Credentials.RotateToken(ctx, by, who, credentials.Rotation{Overlap: overlap}))
			}
			known := map[string]secret.String{"made": create(f.Member, "made"), "by-key": create(f.Actor(), "by-key"),
				"d": rotate(f.Member, "d", 0), "overlap": create(f.Member, "overlap")}
			create(f.Member, "replaced")
			unknown := map[string]secret.String{"foreign": create(f.Admin, "foreign"), "replaced": rotate(f.Admin, "replaced", 0),
				"overlap": rotate(f.Admin, "overlap", time.Hour)}
			for id, token := range known {
				f.wantConnects(id, token, true)
			}

			f.refuses(renewAll, "t:by-key, t:d, t:made, t:overlap", "--device-tokens")
			f.refuses(endAll, "--device-tokens")
			c := renewAll
			c.DeviceTokens = choice
			f.remove(c)
			for id, token := range known {
				f.wantConnects(id, token, choice == leavers.Keep)
			}
			for id, token := range unknown {
				f.wantConnects(id, token, true)
			}
		})
	}
}

func TestPasswordsThatTheMemberHasSet(t *testing.T) {
	t.Parallel()
	w, ctx := iamtest.Plants(t), t.Context()
	const password = "a-long-enough-password"
	w.NewPerson(t, "ann")
	ann := w.Join(t, "plant1", "ann", rbac.Owner)
	require.OK(t, iamtest.Third(w.Users.CreateUserWith(ctx, ann, records.User{Org: "plant1", Name: "app@example.com"}, secret.New(password))))
	w.NamedUser(t, "plant1", "other", password)
	iamtest.WantCode(t, iamtest.Second(w.Leavers.Remove(ctx, w.Admin, "plant1", "ann", endAll)), errs.Conflict)
	require.Value(w.Leavers.Remove(ctx, w.Admin, "plant1", "ann", leavers.Choices{Default: endAll.Default, DeviceTokens: leavers.End}))
	w.SignsIn(t, iamtest.NameLogin("app@example.com", password), "")
	w.SignsIn(t, iamtest.NameLogin("other", password), "user:plant1:other")
}

func TestEnrolmentTokensEndWithTheirMaker(t *testing.T) {
	f, ctx := newFirm(t), t.Context()
	f.set("ann", members.MemberChange{Role: new(rbac.Owner)})
	key, _ := f.newKey(f.Member, records.Application{Role: rbac.Owner})
	asKey := iam.Actor{Principal: auth.Principal{Org: f.Org, Kind: auth.Application, ID: key}}
	tokens := map[string]secret.String{}
	for name, by := range map[string]iam.Actor{"hers": f.Member, "her key's": asKey, "another's": f.Admin} {
		tokens[name] = require.Value(f.Enrolment.CreateEnrolment(ctx, by, f.Org, "t", "d", 0))
	}
	f.remove(renewAll)
	for name, token := range tokens {
		if _, err := f.Enrolment.Enrol(ctx, token, records.DeviceName{}, iamtest.NewCSR(t), ""); (err == nil) != (name == "another's") {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestHiddenSecretsAreKeptOnlyByChoice(t *testing.T) {
	f, ctx := newFirm(t), t.Context()
	require.Value(f.Credentials.RotateToken(ctx, f.Member, auth.Principal{Org: f.Org, Kind: auth.Device, ID: "t:other"}, credentials.Rotation{}))
	f.limit("ann", "viewer")
	f.NewPerson(t, "lead")
	lead := f.Join(t, f.Org, "lead", rbac.Owner)
	f.limit("lead", rbac.Owner)
	c := leavers.Choices{Default: endAll.Default, DeviceTokens: leavers.End}
	_, err := f.Leavers.Remove(ctx, lead, f.Org, "ann", c)
	if errs.CodeOf(err) != errs.Conflict || strings.Contains(errs.Message(err), "other") {
		t.Errorf("the refusal: %v", err)
	}
	c.Default.KeepToken = true
	require.Value(f.Leavers.Remove(ctx, lead, f.Org, "ann", c))
}

func TestCertificatesThatTheMemberHasIssued(t *testing.T) {
	for _, choice := range []string{leavers.End, leavers.Keep} {
		t.Run(choice, func(t *testing.T) {
			f, ctx := newFirm(t), t.Context()
			f.set("ann", members.MemberChange{Role: new(rbac.Owner)})
			enrol := func(id string, token secret.String) *x509.Certificate {
				return require.Value(f.Enrolment.Enrol(ctx, token, records.DeviceName{Type: "t", ID: id}, iamtest.NewCSR(t), ""))[0]
			}
			tokenOf := func(by iam.Actor, id string) secret.String {
				return require.Value(f.Enrolment.CreateEnrolment(ctx, by, f.Org, "t", id, 0))
			}
			_, batch, err := f.Enrolment.CreateBatch(ctx, f.Member, enrolment.Batch{Org: f.Org, Types: []string{"t"}, Most: 1}, 0)
			require.OK(t, err)
			hers := map[string]*x509.Certificate{"d": enrol("d", tokenOf(f.Member, "d")), "batched": enrol("batched", batch)}
			tokenOf(f.Admin, "d")
			tokenOf(f.Member, "other")
			foreign := enrol("other", tokenOf(f.Admin, "other"))

			f.refuses(renewAll, "t:batched (certificate), t:d (certificate)", "--device-tokens")
			c := renewAll
			c.DeviceTokens = choice
			f.remove(c)
			for id, cert := range hers {
				_, err := f.Verifier.Verify(ctx, iamtest.CertLogin(f.Org, "t:"+id, cert))
				isRevoked := require.Value(f.CA.Revoked(ctx, cert.SerialNumber))
				if ends := choice == leavers.End; (err != nil) != ends || isRevoked != ends {
					t.Errorf("%s: revoked = %v: %v", id, isRevoked, err)
				}
			}
			require.Value(f.Verifier.Verify(ctx, iamtest.CertLogin(f.Org, "t:other", foreign)))
		})
	}
}
