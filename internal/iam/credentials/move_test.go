package credentials_test

import (
	"bytes"
	"slices"
	"testing"
	"time"

	"golang.org/x/crypto/bcrypt"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/iam/credentials"
	"github.com/keepmq/keepmq/internal/iam/iamtest"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/tokens"
	"github.com/keepmq/keepmq/internal/iam/verify"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// moveSecrets gives a new server the device t:d of org, with the secrets that it has in w.
func moveSecrets(t *testing.T, w *iamtest.World, org auth.OrgID) (*iamtest.World, []credentials.Moved) {
	t.Helper()
	to := iamtest.NewWorld(t)
	_, err := to.Orgs.CreateOrg(t.Context(), to.Admin, records.Org{ID: org})
	require.OK(t, err)
	to.NewType(t, org, "t", records.ClassDevice)
	to.NewDevice(t, records.Device{Org: org, Type: "t", ID: "d"})
	all := exportSecrets(t, w, org)
	require.OK(t, to.Credentials.ImportSecrets(t.Context(), to.Admin, org, all))
	return to, all
}

func exportSecrets(t *testing.T, w *iamtest.World, org auth.OrgID) (all []credentials.Moved) {
	t.Helper()
	require.OK(t, w.Credentials.ExportSecrets(t.Context(), w.Admin, org, func(m credentials.Moved) error {
		all = append(all, m)
		return nil
	}))
	return all
}

// admits checks whether the device t:d gets in with a token, as a password and with SCRAM.
func admits(t *testing.T, w *iamtest.World, org auth.OrgID, token secret.String, want bool) {
	t.Helper()
	login := iamtest.DeviceLogin(org, "t:d", token)
	_, plain := w.Verifier.Verify(t.Context(), login)
	scram := w.SCRAM(t, auth.Credentials{ClientID: login.ClientID}, verify.UserDeviceToken, token.Reveal())
	if (plain == nil) != want || (scram == nil) != want {
		t.Errorf("want admitted %v; as a password: %v; with SCRAM: %v", want, plain, scram)
	}
}

// hashAsBefore stores the token of t:d as earlier releases did, under the one key of the server.
func hashAsBefore(t *testing.T, w *iamtest.World, org auth.OrgID, token secret.String) {
	t.Helper()
	salt := []byte("0123456789abcdef")
	mac := w.Ring.MAC("registry/token/1", []byte(movedDevice(org).String()), salt, []byte(token.Reveal()))
	require.OK(t, w.DB.Update(store.ForAll(t.Context()), func(tx *store.Tx) error {
		_, err := tx.ExecContext(t.Context(), `UPDATE device SET token_hash = $2 WHERE org = $1`, org, slices.Concat([]byte{1}, salt, mac))
		return err
	}))
}

func movedDevice(org auth.OrgID) auth.Principal {
	return auth.Principal{Org: org, Kind: auth.Device, ID: "t:d"}
}

func TestMovedTokens(t *testing.T) {
	t.Parallel()
	first, ctx := iamtest.NewWorld(t), t.Context()
	org, previous := first.Simple(t)
	first.Simple(t) // another tenant
	hashAsBefore(t, first, org, previous)
	overlap := credentials.Rotation{Overlap: time.Hour}
	current, err := first.Credentials.RotateToken(ctx, first.Admin, movedDevice(org), overlap)
	require.OK(t, err)

	second, moved := moveSecrets(t, first, org)
	if len(moved) != 1 || moved[0].Previous.Key != nil {
		t.Fatalf("the export has another tenant's token, or the server's key: %+v", moved)
	}
	third, _ := moveSecrets(t, second, org) // before the device has connected to the second
	for range 2 {                           // as they came, and hashed again
		admits(t, third, org, tokens.NewToken(), false)
		admits(t, third, org, previous, true)
		admits(t, third, org, current, true)
		require.OK(t, third.Credentials.StoreUses(ctx))
	}
	if again := exportSecrets(t, third, org)[0]; again.Previous.Key == nil || bytes.Equal(again.Token.Key, again.Previous.Key) {
		t.Error("each token should have a key of its own by now")
	}
	third.Clock.Move(2 * time.Hour)
	admits(t, third, org, previous, false)
	next, err := third.Credentials.RotateToken(ctx, third.Admin, movedDevice(org), overlap)
	require.OK(t, err)
	admits(t, third, org, current, true)
	admits(t, third, org, next, true)

	// Neither a new hash that waits to be stored, nor the same export again, nor a further move undoes a revocation.
	admits(t, second, org, current, true)
	require.OK(t, second.Credentials.WithdrawToken(ctx, second.Admin, movedDevice(org), "incident"))
	require.OK(t, second.Credentials.StoreUses(ctx))
	require.OK(t, second.Credentials.ImportSecrets(ctx, second.Admin, org, moved))
	fourth, _ := moveSecrets(t, second, org)
	for _, w := range []*iamtest.World{second, fourth} {
		admits(t, w, org, current, false)
		admits(t, w, org, previous, false)
	}
}

func TestMovedTokenWithoutSCRAM(t *testing.T) {
	t.Parallel()
	from, ctx := iamtest.NewWorld(t), t.Context()
	org, token := from.Simple(t)
	hashAsBefore(t, from, org, token)
	require.OK(t, from.Exec(t, `UPDATE device SET scram = NULL`))
	if exportSecrets(t, from, org)[0].Moves() {
		t.Fatal("a hash under the server's own key has moved")
	}
	_, err := from.Verifier.Verify(ctx, iamtest.DeviceLogin(org, "t:d", token))
	require.OK(t, err)
	require.OK(t, from.Credentials.StoreUses(ctx))
	to, _ := moveSecrets(t, from, org)
	_, err = to.Verifier.Verify(ctx, iamtest.DeviceLogin(org, "t:d", token))
	require.OK(t, err)

	end := to.Clock.Now().Add(-time.Hour)
	require.OK(t, to.Credentials.ImportExpiry(ctx, to.Admin, org, "device:t:d", end.Add(-time.Hour), end))
	require.OK(t, to.Credentials.ImportExpiry(ctx, to.Admin, org, "device:t:d", end, end.AddDate(1, 0, 0))) // never lengthens
	admits(t, to, org, token, false)
	next, err := to.Credentials.RotateToken(ctx, to.Admin, movedDevice(org), credentials.Rotation{})
	require.OK(t, err)
	admits(t, to, org, next, true)
}

func TestMovedPasswordOfAnotherBroker(t *testing.T) {
	t.Parallel()
	from, to, ctx := iamtest.NewWorld(t), iamtest.NewWorld(t), t.Context()
	user := records.User{Org: from.NewOrg(t, records.ProfilePlain), Name: "ann"}
	hash, err := bcrypt.GenerateFromPassword([]byte("from mosquitto"), bcrypt.MinCost)
	require.OK(t, err)
	_, err = from.Users.ImportUser(ctx, from.Admin, user, secret.New(string(hash)))
	require.OK(t, err)
	_, err = to.Orgs.CreateOrg(ctx, to.Admin, records.Org{ID: user.Org, Profile: records.ProfilePlain})
	require.OK(t, err)
	require.OK(t, iamtest.Third(to.Users.CreateUser(ctx, to.Admin, user)))
	for _, bad := range []credentials.Moved{{Holder: "person:x"}, {Holder: "user:ann"}, {Holder: "user:ann", Token: &tokens.Portable{}}} {
		iamtest.WantCode(t, to.Credentials.ImportSecrets(ctx, to.Admin, user.Org, []credentials.Moved{bad}), errs.Invalid)
	}
	require.OK(t, to.Credentials.ImportSecrets(ctx, to.Admin, user.Org, exportSecrets(t, from, user.Org)))
	_, err = to.Verifier.Verify(ctx, iamtest.Login("ann", string(user.Org)+"/ann", secret.New("from mosquitto")))
	require.OK(t, err)
}
