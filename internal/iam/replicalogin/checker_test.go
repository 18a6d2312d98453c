package replicalogin_test

import (
	"context"
	"errors"
	"log/slog"
	"path/filepath"
	"reflect"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/iam/credentials"
	"github.com/keepmq/keepmq/internal/iam/iamtest"
	"github.com/keepmq/keepmq/internal/iam/networks"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/replicalogin"
	"github.com/keepmq/keepmq/internal/iam/rightslog"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/keyring"
	"github.com/keepmq/keepmq/internal/storage/store"
	"github.com/keepmq/keepmq/internal/storage/store/sqlite"
)

// A follower reads the leader's database, and is told of no change. The tests make up its Raft indexes.
type follower struct {
	*replicalogin.Checker
	replicalogin.Replica
}

func follow(t *testing.T, w *iamtest.World, setup string) *follower {
	w.Core().RightsLog = rightslog.New(w.DB, "leader")
	require.OK(t, w.Core().RightsLog.Start(t.Context()))
	checker := replicalogin.New(replicalogin.Config{
		Master: keyring.NewMaster(w.Dir, nil), Setup: setup, Log: slog.New(slog.DiscardHandler), Now: w.Clock.Now,
		Restored: func(context.Context, store.Viewer) (func(auth.OrgID) string, error) {
			return func(org auth.OrgID) string { return string(org) }, nil
		},
	})
	return &follower{checker, replicalogin.Replica{DB: w.File, Applied: 1}}
}

func (f *follower) expect(t *testing.T, admitted bool, readIndex uint64, c auth.Credentials) replicalogin.Result {
	t.Helper()
	f.SkipPause()
	result, err := f.Check(t.Context(), f.Replica, readIndex, c)
	if (err == nil) != admitted {
		t.Fatalf("%q at %d: want admitted %v, got %v", c.ClientID, readIndex, admitted, err)
	}
	return result
}

func TestGrantsAreThoseOfTheLeader(t *testing.T) {
	s := iamtest.NewScene(t)
	f := follow(t, s.World, "leader")
	for name, login := range s.Good() {
		want, err := s.Verifier.Verify(t.Context(), login.C)
		require.OK(t, err)
		ordinary := login.Want.Kind != auth.Person
		got := f.expect(t, ordinary, 1, login.C)
		if !ordinary {
			continue
		}
		if !reflect.DeepEqual(got.Grant.Spec(), want.Spec()) || got.Newest != s.CatchUp().Newest() || got.Restored != string(login.Want.Org) {
			t.Errorf("%s: got %+v with %+v, want %+v", name, got, got.Grant.Spec(), want.Spec())
		}
		if login.C.Certificate != nil {
			continue
		}
		for _, wrong := range []string{"", "wrong-token"} {
			login.C.Password = secret.New(wrong)
			if _, err := f.Check(t.Context(), f.Replica, 1, login.C); !errors.Is(err, auth.ErrPasswordTried) {
				t.Errorf("%s with the password %q: %v", name, wrong, err)
			}
		}
	}
}

// Each kind of revocation has a cache of its own. Compare hashicorp/consul#3651, hashicorp/vault#8412 and openbao/openbao#3555.
func TestNoCacheOutlivesARevocation(t *testing.T) {
	w, ctx := iamtest.NewWorld(t), t.Context()
	f := follow(t, w, "leader")
	for name, revoke := range map[string]func(auth.Principal) error{
		"disabled":     func(p auth.Principal) error { return w.Devices.SetDeviceDisabled(ctx, w.Admin, p.Org, "t", "d", true) },
		"deleted":      func(p auth.Principal) error { return w.Devices.DeleteDevice(ctx, w.Admin, p.Org, "t", "d") },
		"organisation": func(p auth.Principal) error { return w.Orgs.SetOrgDisabled(ctx, w.Admin, p.Org, true) },
		"rotated": func(p auth.Principal) error {
			return iamtest.Second(w.Credentials.RotateToken(ctx, w.Admin, p, credentials.Rotation{}))
		},
		"locked": func(p auth.Principal) error {
			return iamtest.Second(w.Locks.CreateLock(ctx, w.Admin, records.Lock{Org: p.Org, Kind: records.LockType, Target: "t", Reason: "stolen"}))
		},
		"network": func(p auth.Principal) error {
			rule := networks.Network{Mode: networks.NetworkDeny, Ranges: []string{"198.51.100.0/24"}}
			return iamtest.Second(w.Networks.SetNetwork(ctx, w.Admin, p.Org, rule))
		},
	} {
		t.Run(name, func(t *testing.T) {
			org, token := w.Simple(t)
			login := iamtest.From(iamtest.DeviceLogin(org, "t:d", token), "198.51.100.7:1")
			f.Applied++
			before := f.Applied
			who := f.expect(t, true, before, login).Grant.Principal()
			require.OK(t, revoke(who))
			f.Applied++
			f.expect(t, false, before, login) // the replica has it before the front
			f.expect(t, false, f.Applied, login)
		})
	}
}

// A restore commits after its entry in the log of rights, so only the read index tells of it.
func TestChangeAfterItsEntry(t *testing.T) {
	w := iamtest.NewWorld(t)
	f := follow(t, w, "leader")
	org, token := w.Simple(t)
	login := iamtest.DeviceLogin(org, "t:d", token)
	f.expect(t, true, 1, login)
	f.expect(t, false, 2, login) // it is behind
	require.OK(t, w.Exec(t, `UPDATE device SET disabled = TRUE`))
	f.Applied = 2
	f.expect(t, false, 2, login)
}

// Compare etcd-io/etcd#13883 and etcd-io/etcd#14571, where caches outlived a snapshot from the leader.
func TestReplacedReplica(t *testing.T) {
	w := iamtest.NewWorld(t)
	f := follow(t, w, "leader")
	org, token := w.Simple(t)
	login := iamtest.DeviceLogin(org, "t:d", token)

	empty, err := sqlite.OpenReplica(t.Context(), filepath.Join(t.TempDir(), "empty.db"))
	require.OK(t, err)
	f.DB = empty
	f.expect(t, false, 1, login)
	require.OK(t, empty.Close())
	f.expect(t, false, 1, login)

	f.DB = w.File
	f.expect(t, true, 1, login)
	require.OK(t, w.Exec(t, `UPDATE device SET disabled = TRUE`))
	f.DB = w.DB
	f.expect(t, false, 1, login)
}

func TestCachedTokenExpires(t *testing.T) {
	w := iamtest.NewWorld(t)
	f := follow(t, w, "leader")
	org, token := w.Simple(t)
	device := auth.Principal{Org: org, Kind: auth.Device, ID: "t:d"}
	require.OK(t, w.Credentials.SetTokenExpiry(t.Context(), w.Admin, device, w.Clock.Now().Add(time.Hour)))
	f.expect(t, true, 1, iamtest.DeviceLogin(org, "t:d", token))
	w.Clock.Move(2 * time.Hour)
	f.expect(t, false, 1, iamtest.DeviceLogin(org, "t:d", token))
}

func TestLeaderWithAnotherSetup(t *testing.T) {
	w := iamtest.NewWorld(t)
	f := follow(t, w, "next release")
	org, token := w.Simple(t)
	f.expect(t, false, 1, iamtest.DeviceLogin(org, "t:d", token))
}

func TestLeaderStoresTheUseOfAToken(t *testing.T) {
	w := iamtest.NewWorld(t)
	f := follow(t, w, "leader")
	org, token := w.Simple(t)
	w.Verifier.NoteUse(f.expect(t, true, 1, iamtest.DeviceLogin(org, "t:d", token)).Grant.Ref())
	require.OK(t, w.Credentials.StoreUses(t.Context()))
	if got := w.Count(t, "credential_use"); got != 1 {
		t.Errorf("%d uses are stored", got)
	}
}

// The leader must see a bridge's pass only once.
func TestPassIsNotTried(t *testing.T) {
	w := iamtest.NewWorld(t)
	f := follow(t, w, "leader")
	org, _ := w.Simple(t)
	key, _ := w.NewApplication(t, org)
	login := iamtest.ApplicationLogin(key, w.Verifier.BridgePass(iamtest.Bridge(org, "b")))
	if _, err := f.Check(t.Context(), f.Replica, 1, login); err == nil || errors.Is(err, auth.ErrPasswordTried) {
		t.Errorf("got %v", err)
	}
}
