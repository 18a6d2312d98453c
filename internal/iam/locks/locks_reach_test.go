package locks_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/iamtest"
	"github.com/keepmq/keepmq/internal/iam/locks"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
)

// Whoever is locked out does not go on with the API keys they made, nor with
// those made with these.
func TestLocksReachKeys(t *testing.T) {
	s := iamtest.NewScene(t)
	ctx := t.Context()
	s.NewPerson(t, "ann")
	ann := s.Join(t, s.IoT, "ann", rbac.Manager)
	first, firstToken, err := s.Applications.CreateApplication(ctx, ann, records.Application{Org: s.IoT, Role: "PD_BACKEND_APP"})
	iamtest.Check(t, err)
	next, nextToken, err := s.Applications.CreateApplication(ctx, iam.Actor{Principal: first.Principal()}, records.Application{Org: s.IoT})
	iamtest.Check(t, err)
	client := "a:" + string(s.IoT) + ":x"
	g, err := s.Verifier.Verify(ctx, iamtest.Login(client, next.Key, nextToken))
	iamtest.Check(t, err)
	all := func() map[string]error {
		_, connect := s.Verifier.Verify(ctx, iamtest.Login(client, first.Key, firstToken))
		_, stay := s.Verifier.Renew(ctx, g.Ref())
		_, call := s.Verifier.ApplicationActor(ctx, next.Key, nextToken, "198.51.100.7")
		_, do := s.Devices.Device(ctx, iam.Actor{Principal: first.Principal(), Address: "198.51.100.7"}, s.IoT, "t", "d")
		return map[string]error{"connect": connect, "stay": stay, "call": call, "do": do}
	}
	for _, target := range []struct {
		org auth.OrgID
		who string
	}{{s.IoT, "person:ann"}, {s.IoT, "application:" + first.Key}, {"", "person:ann"}} {
		var l records.Lock
		heard := s.Heard(t, func() {
			l, err = s.Locks.CreateLock(ctx, s.Admin, records.Lock{Org: target.org, Kind: records.LockPrincipal, Target: target.who, Reason: "private"})
			iamtest.Check(t, err)
		})
		if target.org != "" && (!slices.Contains(heard, first.Principal()) || !slices.Contains(heard, next.Principal())) {
			t.Errorf("lock of %s: heard %v", target.who, heard)
		}
		for what, err := range all() {
			own := strings.HasPrefix(target.who, "application") && (what == "connect" || what == "do")
			if errs.CodeOf(err) != errs.Denied || strings.Contains(errs.Message(err), "private") != own {
				t.Errorf("lock of %s: %s: %v", target.who, what, err)
			}
		}
		iamtest.Check(t, s.Locks.DeleteLock(ctx, s.Admin, target.org, l.ID))
		for what, err := range all() {
			if err != nil {
				t.Errorf("after the lock of %s: %s: %v", target.who, what, err)
			}
		}
	}
}

// A lock is not deleted by whoever could not give what it took.
func TestLocksAreDeletedByThoseWhoMay(t *testing.T) {
	s := iamtest.NewScene(t)
	ctx := t.Context()
	s.NewPerson(t, "manager")
	manager := s.Join(t, s.IoT, "manager", rbac.Manager)
	manager.Address = "203.0.113.9"
	strong, _, err := s.Applications.CreateApplication(ctx, s.Admin, records.Application{Org: s.IoT, Role: rbac.Owner})
	iamtest.Check(t, err)
	weak, _, err := s.Applications.CreateApplication(ctx, s.Admin, records.Application{Org: s.IoT})
	iamtest.Check(t, err)
	s.NewPerson(t, "co-owner")
	s.Join(t, s.IoT, "co-owner", rbac.Owner)
	for target, code := range map[string]errs.Code{
		"person:co-owner": errs.Denied, "application:" + strong.Key: errs.Denied, "application:" + weak.Key: 0, "device:t:d": 0,
	} {
		l, err := s.Locks.CreateLock(ctx, s.Admin, records.Lock{Org: s.IoT, Kind: records.LockPrincipal, Target: target, Reason: "x"})
		iamtest.Check(t, err)
		switch err := s.Locks.DeleteLock(ctx, manager, s.IoT, l.ID); {
		case code == 0:
			iamtest.Check(t, err)
		default:
			iamtest.WantCode(t, err, code)
			iamtest.Check(t, s.Locks.DeleteLock(ctx, s.Admin, s.IoT, l.ID))
		}
	}
}

// A gateway does not speak for a device that is locked, until the lock is over.
func TestLocksReachGateways(t *testing.T) {
	s := iamtest.NewScene(t)
	ctx := t.Context()
	gateway := auth.Principal{Org: s.IoT, Kind: auth.Gateway, ID: "g:g"}
	may := func() bool {
		t.Helper()
		g, err := s.Verifier.Verify(ctx, s.Good()["gateway"].C)
		iamtest.Check(t, err)
		behind, err := topic.ParseName("iot-2/type/t/id/behind/evt/e/fmt/json")
		iamtest.Check(t, err)
		own, err := topic.ParseName("iot-2/type/g/id/g/evt/e/fmt/json")
		iamtest.Check(t, err)
		if err := g.Allow(auth.Publish, own); err != nil {
			t.Errorf("for itself: %v", err)
		}
		return g.Allow(auth.Publish, behind) == nil
	}
	for _, l := range []records.Lock{{Kind: records.LockPrincipal, Target: "device:t:behind"}, {Kind: records.LockType, Target: "t"}} {
		l.Org, l.Reason, l.Expires = s.IoT, "stolen", s.Core().Now().Add(time.Minute)
		concerned := func(heard []auth.Principal) {
			t.Helper()
			if !slices.Contains(heard, gateway) && !slices.Contains(heard, auth.Principal{Org: s.IoT}) {
				t.Errorf("lock of %s: heard %v", l.Target, heard)
			}
		}
		if !may() {
			t.Fatal("before any lock")
		}
		var made records.Lock
		var err error
		concerned(s.Heard(t, func() { made, err = s.Locks.CreateLock(ctx, s.Admin, l); iamtest.Check(t, err) }))
		if may() {
			t.Errorf("lock of %s: the gateway speaks for it", l.Target)
		}
		before := s.Core().Now()
		if heard := s.Heard(t, func() { iamtest.Check(t, locks.TellEndedLocks(ctx, s.Locks, before, s.Core().Now())) }); len(heard) > 0 {
			t.Errorf("before the end: heard %v", heard)
		}
		s.Clock.Move(time.Minute)
		concerned(s.Heard(t, func() { iamtest.Check(t, locks.TellEndedLocks(ctx, s.Locks, before, s.Core().Now())) }))
		if !may() {
			t.Errorf("lock of %s has ended", l.Target)
		}
		s.Clock.Move(-time.Minute)
		concerned(s.Heard(t, func() { iamtest.Check(t, s.Locks.DeleteLock(ctx, s.Admin, s.IoT, made.ID)) }))
		if !may() {
			t.Errorf("lock of %s is deleted", l.Target)
		}
	}
}

// What is locked is not registered by a gateway under its name.
func TestLocksReachRegistration(t *testing.T) {
	s := iamtest.NewScene(t)
	ctx := t.Context()
	iamtest.Check(t, s.Devices.SetDeviceRegisters(ctx, s.Admin, s.IoT, "g", "g", true))
	g, err := s.Verifier.Verify(ctx, s.Good()["gateway"].C)
	iamtest.Check(t, err)
	for _, l := range []records.Lock{{Kind: records.LockPrincipal, Target: "device:t:fresh"}, {Kind: records.LockType, Target: "t"}} {
		l.Org, l.Reason = s.IoT, "stolen"
		l, err = s.Locks.CreateLock(ctx, s.Admin, l)
		iamtest.Check(t, err)
		iamtest.WantCode(t, s.Verifier.Register(ctx, g.Ref(), "iot-2/type/t/id/fresh/evt/e/fmt/json"), errs.Denied)
		iamtest.Check(t, s.Locks.DeleteLock(ctx, s.Admin, s.IoT, l.ID))
	}
	iamtest.Check(t, s.Verifier.Register(ctx, g.Ref(), "iot-2/type/t/id/fresh/evt/e/fmt/json"))
}
