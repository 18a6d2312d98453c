package registry

import (
	"errors"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/locks"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// takesWhileAbsent reports whether a session that nobody holds would queue a message on a topic.
func (w *world) takesWhileAbsent(t *testing.T, id engine.SessionID, name string) bool {
	t.Helper()
	r, err := w.Verifier.AbsentRights(t.Context(), id)
	check(t, err)
	return r.Rights.Grant().Takes(auth.Principal{}, nameOf(t, name))
}

func TestAbsentRightsOfADevice(t *testing.T) {
	w := newWorld(t)
	org, _ := w.simple(t)
	const own, foreign = "iot-2/type/t/id/d/cmd/stop/fmt/json", "iot-2/type/t/id/other/cmd/stop/fmt/json"
	id := engine.SessionID{Owner: auth.Principal{Org: org, Kind: auth.Device, ID: "t:d"}, Client: "d:" + string(org) + ":t:d"}
	polling := engine.SessionID{Owner: id.Owner, Client: id.Client + "\x00http"}
	for _, session := range []engine.SessionID{id, polling} {
		if !w.takesWhileAbsent(t, session, own) || w.takesWhileAbsent(t, session, foreign) {
			t.Errorf("%q does not take exactly its own commands", session.Client)
		}
	}
	check(t, w.Devices.SetDeviceDisabled(t.Context(), w.admin, org, "t", "d", true))
	if w.takesWhileAbsent(t, id, own) {
		t.Error("a disabled device takes a command")
	}

	// An outage must not pass for a loss of rights.
	w.core.Forget(iam.Effect{Everyone: true})
	w.db.fail(errors.New("disk"))
	defer w.db.fail(nil)
	if r, err := w.Verifier.AbsentRights(t.Context(), id); err == nil {
		t.Errorf("without the store, the answer is %+v", r)
	}
}

func TestPausedBridgeKeepsItsRights(t *testing.T) {
	w := newWorld(t)
	org, _ := w.simple(t)
	w.newPerson(t, "eve")
	eve := w.join(t, org, "eve", "manager")
	b, err := w.Applications.CreateBridge(t.Context(), eve, aBridge(org, "site"))
	check(t, err)
	check(t, w.Applications.SetBridgeDisabled(t.Context(), eve, org, "site", true))
	id := engine.SessionID{Owner: b.Principal(), Client: "a:" + string(org) + ":site"}
	if !w.takesWhileAbsent(t, id, "iot-2/type/t/id/d/evt/status/fmt/json") {
		t.Error("nothing waits for a paused bridge")
	}
}

// An offline session never asks for itself, so the end of its lock must be announced.
func TestEndOfALockReachesOfflineSessions(t *testing.T) {
	s := newScene(t)
	ctx := t.Context()
	const command = "iot-2/type/t/id/d/cmd/stop/fmt/json"
	id := engine.SessionID{Owner: auth.Principal{Org: s.iot, Kind: auth.Device, ID: "t:d"}, Client: "d:" + string(s.iot) + ":t:d"}
	announces := func(l records.Lock, change func() error) {
		t.Helper()
		reader := s.core.Feed.Subscribe()
		defer s.core.Feed.Unsubscribe(reader)
		check(t, change())
		select {
		case heard, open := <-reader.C: // a closed feed stands for everybody
			if open && heard.Principal != id.Owner && heard.Principal != (auth.Principal{Org: s.iot}) {
				t.Errorf("%+v: heard %v", l, heard)
			}
		default:
			t.Errorf("the end of %+v is not announced", l)
		}
		if !s.takesWhileAbsent(t, id, command) {
			t.Errorf("%+v still holds", l)
		}
	}
	for _, l := range []records.Lock{
		{Org: s.iot, Kind: records.LockPrincipal, Target: "device:t:d"},
		{Org: s.iot, Kind: records.LockClient, Target: id.Client},
		{Kind: records.LockClient, Target: id.Client},
	} {
		before := s.core.Now()
		l.Reason, l.Expires = "stolen", before.Add(time.Minute)
		made, err := s.Locks.CreateLock(ctx, s.admin, l)
		check(t, err)
		if s.takesWhileAbsent(t, id, command) {
			t.Errorf("%+v does not hold", l)
		}
		s.clock.move(time.Minute)
		announces(l, func() error { return locks.TellEndedLocks(ctx, s.Locks, before, s.core.Now()) })
		s.clock.move(-time.Minute)
		announces(l, func() error { return s.Locks.DeleteLock(ctx, s.admin, l.Org, made.ID) })
	}
}
