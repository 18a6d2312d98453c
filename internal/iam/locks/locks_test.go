package locks_test

import (
	"encoding/hex"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/access"
	"github.com/keepmq/keepmq/internal/iam/iamtest"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/tokens"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// A lock keeps out what it is of and nothing else: new connections, those there
// are, and the API, until it expires or is deleted.
func TestLocks(t *testing.T) {
	s := iamtest.NewScene(t)
	ctx := t.Context()
	good := s.Good()
	authority := hex.EncodeToString(s.Certificate.AuthorityKeyId)
	refs := map[string]auth.Ref{}
	for name, tc := range good {
		g, err := s.Verifier.Verify(ctx, iamtest.From(tc.C, "198.51.100.7:1000"))
		iamtest.Check(t, err)
		refs[name] = g.Ref()
	}
	inOrg := func(name string) bool { return good[name].Want.Org == s.IoT }
	is := func(kind auth.Kind, id string) func(string) bool {
		return func(name string) bool { return inOrg(name) && good[name].Want.Kind == kind && good[name].Want.ID == id }
	}
	for _, tt := range []struct {
		kind, target string
		hits         func(name string) bool
	}{
		{records.LockPrincipal, "device:t:d", is(auth.Device, "t:d")},
		{records.LockPrincipal, "gateway:g:g", is(auth.Gateway, "g:g")},
		{records.LockPrincipal, "application:" + s.Application.Key, is(auth.Application, s.Application.Key)},
		{records.LockPrincipal, "person:" + s.Person, is(auth.Person, s.Person)},
		{records.LockType, "t", is(auth.Device, "t:d")},
		{records.LockType, "other", func(string) bool { return false }},
		{records.LockAddress, "198.51.100.7", inOrg},
		{records.LockAddress, "198.51.100.0/24", inOrg},
		{records.LockAddress, "198.51.101.0/24", func(string) bool { return false }},
		{records.LockAuthority, strings.ToUpper(authority), func(name string) bool {
			return inOrg(name) && strings.Contains(refs[name].Credential, "cert:")
		}},
		{records.LockClient, "d:" + string(s.IoT) + ":t:d", is(auth.Device, "t:d")},
	} {
		l, err := s.Locks.CreateLock(ctx, s.Admin, records.Lock{Org: s.IoT, Kind: tt.kind, Target: tt.target, Reason: "stolen", Expires: s.Core().Now().Add(time.Hour)})
		iamtest.Check(t, err)
		hit := 0
		for name, tc := range good {
			_, fresh := s.Verifier.Verify(ctx, iamtest.From(tc.C, "198.51.100.7:1001"))
			_, live := s.Verifier.Renew(ctx, refs[name])
			for what, err := range map[string]error{"connect": fresh, "go on": live} {
				switch {
				case !tt.hits(name):
					if err != nil {
						t.Errorf("lock of %s %s: %s cannot %s: %v", tt.kind, tt.target, name, what, err)
					}
				case errs.CodeOf(err) != errs.Denied || !strings.Contains(errs.Message(err), "locked: stolen"):
					t.Errorf("lock of %s %s: %s may %s: %v", tt.kind, tt.target, name, what, err)
				default:
					hit++
				}
			}
		}
		if hit == 0 && tt.hits("device") {
			t.Errorf("lock of %s %s hits nobody", tt.kind, tt.target)
		}
		if tt.target == "device:t:d" { // who proves nothing learns nothing
			_, err := s.Verifier.Verify(ctx, iamtest.From(iamtest.DeviceLogin(s.IoT, "t:d", tokens.NewToken()), "198.51.100.7:1"))
			iamtest.WantCode(t, err, errs.Unauthenticated)
			s.Clock.Move(time.Hour)
			if _, err := s.Verifier.Verify(ctx, iamtest.From(good["device"].C, "198.51.100.7:1")); err != nil {
				t.Errorf("a lock that has expired: %v", err)
			}
			s.Clock.Move(-time.Hour)
		}
		iamtest.Check(t, s.Locks.DeleteLock(ctx, s.Admin, s.IoT, l.ID))
	}
	for name := range good {
		if _, err := s.Verifier.Renew(ctx, refs[name]); err != nil {
			t.Errorf("%s after all locks are gone: %v", name, err)
		}
	}
}

// Locks reach whoever works with the API and the console, too.
func TestLocksOfActors(t *testing.T) {
	s := iamtest.NewScene(t)
	ctx := t.Context()
	lock := func(org auth.OrgID, kind, target string) func() {
		l, err := s.Locks.CreateLock(ctx, s.Admin, records.Lock{Org: org, Kind: kind, Target: target, Reason: "because"})
		iamtest.Check(t, err)
		return func() { iamtest.Check(t, s.Locks.DeleteLock(ctx, s.Admin, org, l.ID)) }
	}
	person := iam.Actor{Principal: auth.Principal{Kind: auth.Person, ID: s.Person}, Address: "198.51.100.7"}
	look := func() error { _, err := s.Devices.Device(ctx, person, s.IoT, "t", "d"); return err }
	key := func() error {
		_, err := s.Verifier.ApplicationActor(ctx, s.Application.Key, s.ApplicationToken, "198.51.100.7")
		return err
	}
	session := func() error { _, err := s.People.Session(ctx, s.Session, "198.51.100.7"); return err }
	for _, tt := range []struct {
		org                auth.OrgID
		kind, target       string
		look, key, session bool // refused
	}{
		{s.IoT, records.LockPrincipal, "person:" + s.Person, true, false, false},
		{s.IoT, records.LockPrincipal, "application:" + s.Application.Key, false, true, false},
		{s.IoT, records.LockAddress, "198.51.100.0/28", true, true, false},
		{s.Twin, records.LockAddress, "198.51.100.0/28", false, false, false},
		{"", records.LockPrincipal, "person:" + s.Person, true, false, true},
		{"", records.LockAddress, "198.51.100.7/32", true, true, true},
	} {
		undo := lock(tt.org, tt.kind, tt.target)
		for what, x := range map[string]struct {
			do      func() error
			refused bool
		}{"look": {look, tt.look}, "key": {key, tt.key}, "session": {session, tt.session}} {
			if what == "look" && tt.org == "" {
				continue // it is the session that is refused
			}
			if err := x.do(); (errs.CodeOf(err) == errs.Denied && err != nil) != x.refused {
				t.Errorf("lock of %s in %q: %s: %v", tt.target, tt.org, what, err)
			}
		}
		undo()
	}
	// Where somebody is, is not known: in doubt, no.
	undo := lock(s.IoT, records.LockAddress, "203.0.113.0/24")
	_, err := s.Devices.Device(ctx, iam.Actor{Principal: person.Principal}, s.IoT, "t", "d")
	iamtest.WantCode(t, err, errs.Denied)
	undo()
}

// A lock that cannot be read locks.
func TestLocksInDoubt(t *testing.T) {
	s := iamtest.NewScene(t)
	g, err := s.Verifier.Verify(t.Context(), s.Good()["device"].C)
	iamtest.Check(t, err)
	s.Core().Forget(iam.Effect{Locks: true})
	s.DB.Fail(iamtest.ErrDisk)
	_, err = s.Verifier.Renew(t.Context(), g.Ref())
	iamtest.WantCode(t, err, errs.Unavailable)
	s.DB.Fail(nil)
	set := access.NewLockSet([]records.Lock{{Kind: records.LockAddress, Target: "garbled"}})
	if set.Find(access.Lockable{Address: netip.MustParseAddr("192.0.2.1")}, time.Now()) == nil {
		t.Error("a range that cannot be read locks nobody")
	}
	set = access.NewLockSet([]records.Lock{{Kind: records.LockAuthority, Target: "00"}})
	old := access.LockedRef(auth.Ref{Credential: "token:1,cert:1f"}) // from before authorities were noted
	if set.Find(old, time.Now()) == nil || set.Find(access.LockedRef(auth.Ref{Credential: "token:1"}), time.Now()) != nil {
		t.Error("a certificate of an unknown authority is let in, or no certificate is not")
	}
}

func TestLocksRefused(t *testing.T) {
	s := iamtest.NewScene(t)
	ctx := t.Context()
	s.NewPerson(t, "manager")
	manager := s.Join(t, s.IoT, "manager", rbac.Manager)
	manager.Address = "203.0.113.9:1"
	reader := s.NewPerson(t, "reader")
	s.Join(t, s.IoT, "reader", rbac.Reader)
	create := func(a iam.Actor, l records.Lock) error {
		if l.Reason == "" {
			l.Reason = "x"
		}
		_, err := s.Locks.CreateLock(ctx, a, l)
		return err
	}
	for name, tc := range map[string]struct {
		err  error
		code errs.Code
	}{
		"kind":                 {create(s.Admin, records.Lock{Org: s.IoT, Kind: "hat", Target: "x"}), errs.Invalid},
		"principal":            {create(s.Admin, records.Lock{Org: s.IoT, Kind: records.LockPrincipal, Target: "t:d"}), errs.Invalid},
		"type":                 {create(s.Admin, records.Lock{Org: s.IoT, Kind: records.LockType, Target: "a/b"}), errs.Invalid},
		"type of all":          {create(s.Admin, records.Lock{Kind: records.LockType, Target: "t"}), errs.Invalid},
		"device of all":        {create(s.Admin, records.Lock{Kind: records.LockPrincipal, Target: "device:t:d"}), errs.Invalid},
		"address":              {create(s.Admin, records.Lock{Org: s.IoT, Kind: records.LockAddress, Target: "example.com"}), errs.Invalid},
		"mapped range":         {create(s.Admin, records.Lock{Org: s.IoT, Kind: records.LockAddress, Target: "::ffff:192.0.2.0/120"}), errs.Invalid},
		"authority":            {create(s.Admin, records.Lock{Org: s.IoT, Kind: records.LockAuthority, Target: "Root CA"}), errs.Invalid},
		"client":               {create(s.Admin, records.Lock{Org: s.IoT, Kind: records.LockClient, Target: strings.Repeat("c", 257)}), errs.Invalid},
		"control character":    {create(s.Admin, records.Lock{Org: s.IoT, Kind: records.LockClient, Target: "a\x1b"}), errs.Invalid},
		"no reason":            {create(s.Admin, records.Lock{Org: s.IoT, Kind: records.LockClient, Target: "a", Reason: " "}), errs.Invalid},
		"long reason":          {create(s.Admin, records.Lock{Org: s.IoT, Kind: records.LockClient, Target: "a", Reason: strings.Repeat("r", 201)}), errs.Invalid},
		"expired":              {create(s.Admin, records.Lock{Org: s.IoT, Kind: records.LockClient, Target: "a", Expires: s.Core().Now()}), errs.Invalid},
		"oneself":              {create(manager, records.Lock{Org: s.IoT, Kind: records.LockPrincipal, Target: "person:manager"}), errs.Invalid},
		"one's own address":    {create(manager, records.Lock{Org: s.IoT, Kind: records.LockAddress, Target: "203.0.113.0/24"}), errs.Invalid},
		"everybody":            {create(manager, records.Lock{Org: s.IoT, Kind: records.LockAddress, Target: "0.0.0.0/0"}), errs.Invalid},
		"an owner":             {create(manager, records.Lock{Org: s.IoT, Kind: records.LockPrincipal, Target: "person:tester"}), errs.Denied},
		"not a member":         {create(manager, records.Lock{Org: s.IoT, Kind: records.LockPrincipal, Target: "person:nobody"}), errs.NotFound},
		"without permission":   {create(reader, records.Lock{Org: s.IoT, Kind: records.LockClient, Target: "a"}), errs.Denied},
		"of all, by a manager": {create(manager, records.Lock{Kind: records.LockClient, Target: "a"}), errs.Denied},
		"another organisation": {create(manager, records.Lock{Org: s.Twin, Kind: records.LockClient, Target: "a"}), errs.NotFound},
		"list":                 {iamtest.Second(s.Locks.Locks(ctx, reader, s.IoT)), errs.Denied},
		"list of all":          {iamtest.Second(s.Locks.Locks(ctx, manager, "")), errs.Denied},
		"delete of all":        {s.Locks.DeleteLock(ctx, manager, "", "x"), errs.Denied},
		"delete unknown":       {s.Locks.DeleteLock(ctx, manager, s.IoT, "x"), errs.NotFound},
	} {
		t.Run(name, func(t *testing.T) { iamtest.WantCode(t, tc.err, tc.code) })
	}
	l, err := s.Locks.CreateLock(ctx, manager, records.Lock{Org: s.IoT, Kind: records.LockClient, Target: "a", Reason: "x"})
	iamtest.Check(t, err)
	iamtest.WantCode(t, s.Locks.DeleteLock(ctx, s.Admin, s.Twin, l.ID), errs.NotFound)
	all, err := s.Locks.Locks(ctx, manager, s.IoT)
	if iamtest.Check(t, err); len(all) != 1 || all[0].ID != l.ID || all[0].Maker != "person::manager" {
		t.Errorf("%+v", all)
	}
}

// A lock has those asked for again whom it concerns, and costs nobody their account.
func TestLocksAreTold(t *testing.T) {
	s := iamtest.NewScene(t)
	ctx := t.Context()
	_, err := s.Verifier.Verify(ctx, s.Good()["device"].C)
	iamtest.Check(t, err)
	remembered := iamtest.SizeOf(s.Guard(), "known", "accounts")
	rd := s.Core().Feed.Subscribe()
	for _, l := range []records.Lock{{Org: s.IoT, Kind: records.LockPrincipal, Target: "device:t:d"}, {Org: s.IoT, Kind: records.LockAddress, Target: "192.0.2.0/30"}} {
		l.Reason, l.Expires = "x", s.Core().Now().Add(time.Minute)
		_, err := s.Locks.CreateLock(ctx, iamtest.SystemActor("test"), l)
		iamtest.Check(t, err)
	}
	var heard []auth.Principal
	for len(rd.C) > 0 {
		heard = append(heard, (<-rd.C).Principal)
	}
	if want := []auth.Principal{{Org: s.IoT, Kind: auth.Device, ID: "t:d"}, {Org: s.IoT}}; !slices.Equal(heard, want) {
		t.Errorf("heard %v, want %v", heard, want)
	}
	if iamtest.SizeOf(s.Guard(), "known", "accounts") != remembered || remembered == 0 {
		t.Errorf("%d accounts are remembered, before %d", iamtest.SizeOf(s.Guard(), "known", "accounts"), remembered)
	}
	_, err = s.Locks.CreateLock(ctx, iamtest.SystemActor("test"), records.Lock{Kind: records.LockAddress, Target: "192.0.2.0/30", Reason: "x"})
	iamtest.Check(t, err)
	if _, open := <-rd.C; open {
		t.Error("a lock of the installation has not everyone asked for again")
	}
}
