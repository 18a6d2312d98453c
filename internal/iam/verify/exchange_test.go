package verify_test

import (
	"context"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam/credentials"
	"github.com/keepmq/keepmq/internal/iam/iamtest"
	"github.com/keepmq/keepmq/internal/iam/verify"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/auth/authtest"
	"github.com/keepmq/keepmq/internal/mqtt/auth/sasl"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// A token from before SCRAM still lets in as a password, and for SCRAM has to be
// replaced; the log tells its owner. To the client it is a refusal like another.
func TestTokenFromBeforeSCRAM(t *testing.T) {
	s := iamtest.NewScene(t)
	iamtest.Check(t, s.DB.Update(store.ForAll(t.Context()), func(tx *store.Tx) error {
		_, err := tx.ExecContext(t.Context(), `UPDATE device SET scram = NULL`)
		return err
	}))
	_, err := s.Verifier.Verify(t.Context(), iamtest.DeviceLogin(s.IoT, "t:d", s.Device))
	iamtest.Check(t, err)
	device := auth.Credentials{ClientID: "d:" + string(s.IoT) + ":t:d"}
	old := s.SCRAM(t, device, verify.UserDeviceToken, s.Device.Reveal())
	iamtest.WantCode(t, old, errs.Unauthenticated)
	wrong := s.SCRAM(t, auth.Credentials{ClientID: "d:" + string(s.IoT) + ":t:nope"}, verify.UserDeviceToken, "x")
	if authtest.Bare(old.Error()) != authtest.Bare(wrong.Error()) {
		t.Errorf("refused with %q, others with %q", old, wrong)
	}
	if !strings.Contains(s.Log.String(), "must be replaced") {
		t.Error("the log does not say what to do")
	}
	token, err := s.Credentials.RotateToken(t.Context(), s.Admin, auth.Principal{Org: s.IoT, Kind: auth.Device, ID: "t:d"}, credentials.Rotation{})
	iamtest.Check(t, err)
	if err := s.SCRAM(t, device, verify.UserDeviceToken, token.Reveal()); err != nil {
		t.Errorf("a new token: %v", err)
	}
}

// An exchange that the Verifier did not ask for more is over.
func TestExchangeIsOver(t *testing.T) {
	s := iamtest.NewScene(t)
	for _, method := range []string{auth.MethodSCRAM, auth.MethodBearer} {
		for name, messages := range map[string][]string{
			"malformed":     {"x", "n,,n=use-token-auth,r=x"},
			"empty, twice":  {"", "", "n,,n=use-token-auth,r=x"},
			"far too long":  {strings.Repeat("x", sasl.MaxMessage+1), "n,,n=use-token-auth,r=x"},
			"empty proof":   {"n,,n=use-token-auth,r=x", "", "c=biws,r=x,p=x"},
			"first, twice":  {"n,,n=use-token-auth,r=x", "n,,n=use-token-auth,r=x", "c=biws,r=x,p=x"},
			"after a token": {"n,,\x01auth=Bearer x\x01\x01", "n,,\x01auth=Bearer x\x01\x01"},
		} {
			x, err := s.Verifier.Begin(t.Context(), auth.Credentials{ClientID: "d:" + string(s.IoT) + ":t:d"}, method)
			iamtest.Check(t, err)
			for i, m := range messages {
				_, g, err := x.Step(context.Background(), []byte(m))
				if last := i == len(messages)-1; last && err == nil || g != nil {
					t.Errorf("%s, %s: goes on after %d messages", method, name, i+1)
				}
			}
		}
	}
}
