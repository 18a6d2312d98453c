package verify_test

import (
	"errors"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/iamtest"
	"github.com/keepmq/keepmq/internal/iam/locks"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// takesWhileAbsent reports whether a session that nobody holds would queue a message on a topic.
func takesWhileAbsent(t *testing.T, w *iamtest.World, id engine.SessionID, name string) bool {
	t.Helper()
	r, err := w.Verifier.AbsentRights(t.Context(), id)
	require.OK(t, err)
	return r.Rights.Grant().Takes(auth.Principal{}, iamtest.NameOf(t, name))
}

func TestAbsentRightsOfADevice(t *testing.T) {
	w := iamtest.NewWorld(t)
	org, _ := w.Simple(t)
	const own, foreign = "iot-2/type/t/id/d/cmd/stop/fmt/json", "iot-2/type/t/id/other/cmd/stop/fmt/json"
	id := engine.SessionID{Owner: auth.Principal{Org: org, Kind: auth.Device, ID: "t:d"}, Client: "d:" + string(org) + ":t:d"}
	polling := engine.SessionID{Owner: id.Owner, Client: id.Client + "\x00http"}
	for _, session := range []engine.SessionID{id, polling} {
		if !takesWhileAbsent(t, w, session, own) || takesWhileAbsent(t, w, session, foreign) {
			t.Errorf("%q does not take exactly its own commands", session.Client)
		}
	}
	require.OK(t, w.Devices.SetDeviceDisabled(t.Context(), w.Admin, org, "t", "d", true))
	if takesWhileAbsent(t, w, id, own) {
		t.Error("a disabled device takes a command")
	}

	// An outage must not pass for a loss of rights.
	w.Core().Forget(iam.Effect{Everyone: true})
	w.DB.Fail(errors.New("disk"))
	defer w.DB.Fail(nil)
	if r, err := w.Verifier.AbsentRights(t.Context(), id); err == nil {
		t.Errorf("without the store, the answer is %+v", r)
	}
}

func TestPausedBridgeKeepsItsRights(t *testing.T) {
	w := iamtest.NewWorld(t)
	org, _ := w.Simple(t)
	w.NewPerson(t, "eve")
	eve := w.Join(t, org, "eve", "manager")
	b, err := w.Applications.CreateBridge(t.Context(), eve, iamtest.Bridge(org, "site"))
	require.OK(t, err)
	require.OK(t, w.Applications.SetBridgeDisabled(t.Context(), eve, org, "site", true))
	id := engine.SessionID{Owner: b.Principal(), Client: "a:" + string(org) + ":site"}
	if !takesWhileAbsent(t, w, id, "iot-2/type/t/id/d/evt/status/fmt/json") {
		t.Error("nothing waits for a paused bridge")
	}
}

// An offline session never asks for itself, so the end of its lock must be announced.
func TestEndOfALockReachesOfflineSessions(t *testing.T) {
	s := iamtest.NewScene(t)
	ctx := t.Context()
	const command = "iot-2/type/t/id/d/cmd/stop/fmt/json"
	id := engine.SessionID{Owner: auth.Principal{Org: s.IoT, Kind: auth.Device, ID: "t:d"}, Client: "d:" + string(s.IoT) + ":t:d"}
	announces := func(l records.Lock, change func() error) {
		t.Helper()
		reader := s.Core().Feed.Subscribe()
		defer s.Core().Feed.Unsubscribe(reader)
		require.OK(t, change())
		select {
		case heard, open := <-reader.C: // a closed feed stands for everybody
			if open && heard.Principal != id.Owner && heard.Principal != (auth.Principal{Org: s.IoT}) {
				t.Errorf("%+v: heard %v", l, heard)
			}
		default:
			t.Errorf("the end of %+v is not announced", l)
		}
		if !takesWhileAbsent(t, s.World, id, command) {
			t.Errorf("%+v still holds", l)
		}
	}
	for _, l := range []records.Lock{
		{Org: s.IoT, Kind: records.LockPrincipal, Target: "device:t:d"},
		{Org: s.IoT, Kind: records.LockClient, Target: id.Client},
		{Kind: records.LockClient, Target: id.Client},
	} {
		before := s.Core().Now()
		l.Reason, l.Expires = "stolen", before.Add(time.Minute)
		made, err := s.Locks.CreateLock(ctx, s.Admin, l)
		require.OK(t, err)
		if takesWhileAbsent(t, s.World, id, command) {
			t.Errorf("%+v does not hold", l)
		}
		s.Clock.Move(time.Minute)
		announces(l, func() error { return locks.TellEndedLocks(ctx, s.Locks, before, s.Core().Now()) })
		s.Clock.Move(-time.Minute)
		announces(l, func() error { return s.Locks.DeleteLock(ctx, s.Admin, l.Org, made.ID) })
	}
}
