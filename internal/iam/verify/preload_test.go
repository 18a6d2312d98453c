package verify_test

import (
	"context"
	"fmt"
	"reflect"
	"slices"
	"testing"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/iam/iamtest"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/registry"
	"github.com/keepmq/keepmq/internal/iam/verify"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/pki/ca"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// countedDB counts the transactions that read.
type countedDB struct {
	store.DB
	reads int
}

func (db *countedDB) View(ctx context.Context, fn func(*store.Tx) error) error {
	db.reads++
	return db.DB.View(ctx, fn)
}

// newLeader returns a verifier with empty caches.
func newLeader(t *testing.T, w *iamtest.World) (*verify.Service, *countedDB) {
	db := &countedDB{DB: w.File}
	authority, err := ca.Open(t.Context(), db, w.Ring)
	require.OK(t, err)
	db.reads = 0
	return registry.New(registry.Config{DB: db, Ring: w.Ring, Issuer: authority, Log: w.Core().Log, Now: w.Clock.Now}).Verifier, db
}

// connectFleet admits size clients of each kind: devices with a token, devices with a certificate, gateways and users.
func connectFleet(t *testing.T, w *iamtest.World, size int) (org auth.OrgID, refs []auth.Ref) {
	org, _ = w.Simple(t)
	w.NewType(t, org, "g", records.ClassGateway)
	plain := w.NewOrg(t, records.ProfilePlain)
	for i := range size {
		id := fmt.Sprint(i)
		device := iamtest.DeviceLogin(org, "t:"+id, w.NewDevice(t, records.Device{Org: org, Type: "t", ID: id}))
		gateway := iamtest.DeviceLogin(org, "g:"+id, w.NewDevice(t, records.Device{Org: org, Type: "g", ID: id}))
		gateway.ClientID = "g" + gateway.ClientID[1:]
		chain, err := w.Enrolment.Enrol(t.Context(), w.NewEnrolment(t, org, "t", id), records.DeviceName{}, iamtest.NewCSR(t), "192.0.2.9:1")
		require.OK(t, err)
		w.NamedUser(t, plain, id, "a-long-password")
		user := iamtest.NameLogin(string(plain)+"/"+id, "a-long-password")
		for _, login := range []auth.Credentials{device, iamtest.CertLogin(org, "t:"+id, chain[0]), gateway, user} {
			g, err := w.Verifier.Verify(t.Context(), login)
			require.OK(t, err)
			refs = append(refs, g.Ref())
		}
	}
	return org, refs
}

// A new leader must apply a lock without a read for each client, whether or not that client is locked.
func TestReadsForALockDoNotGrowWithTheBatch(t *testing.T) {
	w, ctx := iamtest.NewWorld(t), t.Context()
	org, refs := connectFleet(t, w, 4)
	require.OK(t, iamtest.Second(w.Locks.CreateLock(ctx, w.Admin, records.Lock{Org: org, Kind: records.LockType, Target: "g", Reason: "stolen"})))
	reads := func(batch []auth.Ref) int {
		leader, db := newLeader(t, w)
		require.OK(t, leader.Preload(ctx, batch))
		for _, ref := range batch {
			_, err := leader.Renew(ctx, ref)
			if ref.Principal.Kind == auth.Gateway {
				iamtest.WantCode(t, err, errs.Denied)
			} else {
				require.OK(t, err)
			}
		}
		return db.reads
	}
	if few, all := reads(refs[:8]), reads(refs); all != few {
		t.Errorf("8 clients take %d reads, and %d take %d", few, len(refs), all)
	}
	locked := slices.DeleteFunc(refs, func(ref auth.Ref) bool { return ref.Principal.Kind != auth.Gateway })
	if got := reads(locked); got != 1 {
		t.Errorf("locked clients take %d reads, want that of the locks alone", got)
	}
}

func TestPreloadChangesNoAnswer(t *testing.T) {
	w, ctx := iamtest.NewWorld(t), t.Context()
	org, refs := connectFleet(t, w, 5)
	require.OK(t, w.Devices.DeleteDevice(ctx, w.Admin, org, "t", "1"))
	require.OK(t, w.Devices.SetDeviceDisabled(ctx, w.Admin, org, "t", "2", true))
	require.OK(t, iamtest.Second(w.CA.RevokeScope(ctx, ca.Scope{Org: org, Type: "t", Device: "3"}, 1)))
	stolen := refs[0]
	stolen.Credential = refs[len(refs)-3].Credential // another device's certificate
	refs[1] = refs[0]
	refs = append(refs, stolen)

	leader, _ := newLeader(t, w)
	require.OK(t, leader.Preload(ctx, refs))
	for _, ref := range refs {
		want, refusal := w.Verifier.Renew(ctx, ref)
		got, err := leader.Renew(ctx, ref)
		if refusal != nil {
			iamtest.WantCode(t, err, errs.CodeOf(refusal))
			continue
		}
		require.OK(t, err)
		if !reflect.DeepEqual(got.Spec(), want.Spec()) {
			t.Errorf("got %+v, want %+v", got.Spec(), want.Spec())
		}
	}
}
