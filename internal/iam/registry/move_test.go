package registry

import (
	"bytes"
	"slices"
	"testing"
	"time"

	"golang.org/x/crypto/bcrypt"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/iam/credentials"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/tokens"
	"github.com/keepmq/keepmq/internal/iam/verify"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// moveSecrets gives a new server the device t:d of org, with the secrets that it has in w.
func (w *world) moveSecrets(t *testing.T, org auth.OrgID) (*world, []credentials.Moved) {
	t.Helper()
	to := newWorld(t)
	_, err := to.Orgs.CreateOrg(t.Context(), to.admin, records.Org{ID: org})
	check(t, err)
	to.newType(t, org, "t", records.ClassDevice)
	to.newDevice(t, records.Device{Org: org, Type: "t", ID: "d"})
	all := w.exportSecrets(t, org)
	check(t, to.Credentials.ImportSecrets(t.Context(), to.admin, org, all))
	return to, all
}

func (w *world) exportSecrets(t *testing.T, org auth.OrgID) (all []credentials.Moved) {
	t.Helper()
	check(t, w.Credentials.ExportSecrets(t.Context(), w.admin, org, func(m credentials.Moved) error {
		all = append(all, m)
		return nil
	}))
	return all
}

// admits checks whether the device t:d gets in with a token, as a password and with SCRAM.
func (w *world) admits(t *testing.T, org auth.OrgID, token secret.String, want bool) {
	t.Helper()
	login := deviceLogin(org, "t:d", token)
	_, plain := w.Verifier.Verify(t.Context(), login)
	scram := w.scram(t, auth.Credentials{ClientID: login.ClientID}, verify.UserDeviceToken, token.Reveal())
	if (plain == nil) != want || (scram == nil) != want {
		t.Errorf("want admitted %v; as a password: %v; with SCRAM: %v", want, plain, scram)
	}
}

// hashAsBefore stores the token of t:d as earlier releases did, under the one key of the server.
func (w *world) hashAsBefore(t *testing.T, org auth.OrgID, token secret.String) {
	t.Helper()
	salt := []byte("0123456789abcdef")
	mac := w.ring.MAC("registry/token/1", []byte(movedDevice(org).String()), salt, []byte(token.Reveal()))
	check(t, w.db.Update(store.ForAll(t.Context()), func(tx *store.Tx) error {
		_, err := tx.ExecContext(t.Context(), `UPDATE device SET token_hash = $2 WHERE org = $1`, org, slices.Concat([]byte{1}, salt, mac))
		return err
	}))
}

func movedDevice(org auth.OrgID) auth.Principal {
	return auth.Principal{Org: org, Kind: auth.Device, ID: "t:d"}
}

func TestMovedTokens(t *testing.T) {
	t.Parallel()
	first, ctx := newWorld(t), t.Context()
	org, previous := first.simple(t)
	first.simple(t) // another tenant
	first.hashAsBefore(t, org, previous)
	overlap := credentials.Rotation{Overlap: time.Hour}
	current, err := first.Credentials.RotateToken(ctx, first.admin, movedDevice(org), overlap)
	check(t, err)

	second, moved := first.moveSecrets(t, org)
	if len(moved) != 1 || moved[0].Previous.Key != nil {
		t.Fatalf("the export has another tenant's token, or the server's key: %+v", moved)
	}
	third, _ := second.moveSecrets(t, org) // before the device has connected to the second
	for range 2 {                          // as they came, and hashed again
		third.admits(t, org, tokens.NewToken(), false)
		third.admits(t, org, previous, true)
		third.admits(t, org, current, true)
		check(t, third.Credentials.StoreUses(ctx))
	}
	if again := third.exportSecrets(t, org)[0]; again.Previous.Key == nil || bytes.Equal(again.Token.Key, again.Previous.Key) {
		t.Error("each token should have a key of its own by now")
	}
	third.clock.move(2 * time.Hour)
	third.admits(t, org, previous, false)
	next, err := third.Credentials.RotateToken(ctx, third.admin, movedDevice(org), overlap)
	check(t, err)
	third.admits(t, org, current, true)
	third.admits(t, org, next, true)

	// Neither a new hash that waits to be stored, nor the same export again, nor a further move undoes a revocation.
	second.admits(t, org, current, true)
	check(t, second.Credentials.WithdrawToken(ctx, second.admin, movedDevice(org), "incident"))
	check(t, second.Credentials.StoreUses(ctx))
	check(t, second.Credentials.ImportSecrets(ctx, second.admin, org, moved))
	fourth, _ := second.moveSecrets(t, org)
	for _, w := range []*world{second, fourth} {
		w.admits(t, org, current, false)
		w.admits(t, org, previous, false)
	}
}

func TestMovedTokenWithoutSCRAM(t *testing.T) {
	t.Parallel()
	from, ctx := newWorld(t), t.Context()
	org, token := from.simple(t)
	from.hashAsBefore(t, org, token)
	check(t, from.exec(t, `UPDATE device SET scram = NULL`))
	if from.exportSecrets(t, org)[0].Moves() {
		t.Fatal("a hash under the server's own key has moved")
	}
	_, err := from.Verifier.Verify(ctx, deviceLogin(org, "t:d", token))
	check(t, err)
	check(t, from.Credentials.StoreUses(ctx))
	to, _ := from.moveSecrets(t, org)
	_, err = to.Verifier.Verify(ctx, deviceLogin(org, "t:d", token))
	check(t, err)

	end := to.clock.now().Add(-time.Hour)
	check(t, to.Credentials.ImportExpiry(ctx, to.admin, org, "device:t:d", end.Add(-time.Hour), end))
	check(t, to.Credentials.ImportExpiry(ctx, to.admin, org, "device:t:d", end, end.AddDate(1, 0, 0))) // never lengthens
	to.admits(t, org, token, false)
	next, err := to.Credentials.RotateToken(ctx, to.admin, movedDevice(org), credentials.Rotation{})
	check(t, err)
	to.admits(t, org, next, true)
}

func TestMovedPasswordOfAnotherBroker(t *testing.T) {
	t.Parallel()
	from, to, ctx := newWorld(t), newWorld(t), t.Context()
	user := records.User{Org: from.newOrg(t, records.ProfilePlain), Name: "ann"}
	hash, err := bcrypt.GenerateFromPassword([]byte("from mosquitto"), bcrypt.MinCost)
	check(t, err)
	_, err = from.Users.ImportUser(ctx, from.admin, user, secret.New(string(hash)))
	check(t, err)
	_, err = to.Orgs.CreateOrg(ctx, to.admin, records.Org{ID: user.Org, Profile: records.ProfilePlain})
	check(t, err)
	check(t, third(to.Users.CreateUser(ctx, to.admin, user)))
	for _, bad := range []credentials.Moved{{Holder: "person:x"}, {Holder: "user:ann"}, {Holder: "user:ann", Token: &tokens.Portable{}}} {
		wantCode(t, to.Credentials.ImportSecrets(ctx, to.admin, user.Org, []credentials.Moved{bad}), errs.Invalid)
	}
	check(t, to.Credentials.ImportSecrets(ctx, to.admin, user.Org, from.exportSecrets(t, user.Org)))
	_, err = to.Verifier.Verify(ctx, login("ann", string(user.Org)+"/ann", secret.New("from mosquitto")))
	check(t, err)
}
