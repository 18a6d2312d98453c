package refusals_test

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/base/testtier"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/credentials"
	"github.com/keepmq/keepmq/internal/iam/iamtest"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/refusals"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/refusal"
	"github.com/keepmq/keepmq/internal/storage/sealed"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// A recorded refusal is one as it is on the audit record.
type recordedRefusal struct {
	Org, Actor, Action, Target, Address string
	Detail                              struct {
		Count       int64
		First, Last time.Time
	}
}

// refused returns the refusals on the audit record.
func refused(t *testing.T, w *iamtest.World) (all []recordedRefusal) {
	t.Helper()
	if err := sealed.Unseal(t.Context(), w.DB.DB); err != nil {
		t.Fatal(err)
	}
	iamtest.Check(t, w.DB.DB.View(store.ForAll(t.Context()), func(tx *store.Tx) error {
		const q = `SELECT e.record FROM audit_search s JOIN audit_event e ON e.seq = s.seq WHERE s.noun = 'refuse' ORDER BY e.seq`
		return store.Each(t.Context(), tx, func(rows *sql.Rows) error {
			var text string
			var r recordedRefusal
			err := rows.Scan(&text)
			all = append(all, r)
			return errors.Join(err, json.Unmarshal([]byte(text), &all[len(all)-1]))
		}, q)
	}))
	return all
}

// Every way to be refused leaves a record in whose organisation it was, with how
// often, and in no other's.
func TestEveryRefusalIsRecorded(t *testing.T) {
	h := iamtest.NewHeld(t)
	ctx := t.Context()
	other := h.NewOrg(t, records.ProfileIoT2)
	token, err := h.Credentials.RotateToken(ctx, h.Admin, auth.Principal{Org: h.Org, Kind: auth.Device, ID: "t:d"}, credentials.Rotation{})
	iamtest.Check(t, err)
	h.NewPerson(t, "bob")
	bob := iam.Actor{Principal: auth.Principal{Kind: auth.Person, ID: "bob"}, Address: "192.0.2.7"}
	login := func(id string, token secret.String) auth.Credentials {
		c := iamtest.DeviceLogin(h.Org, id, token)
		c.Remote = netip.MustParseAddrPort("192.0.2.9:1234")
		return c
	}
	verify := func(c auth.Credentials) error { _, err := h.Verifier.Verify(ctx, c); return err }
	for _, tc := range []struct {
		org    auth.OrgID
		class  refusals.RefusalClass
		who    string
		times  int64
		refuse func() error
	}{
		{h.Org, refusals.RefusedCredential, "device:" + string(h.Org) + ":t:d", 3, func() error { return verify(login("t:d", secret.New("wrong"))) }},
		{h.Org, refusals.RefusedMalformed, "d:" + string(h.Org) + ":t:d", 2, func() error {
			c := login("t:d", token)
			c.HasUsername, c.Username = true, "somebody"
			return verify(c)
		}},
		{h.Org, refusals.RefusedDisabled, "device:" + string(h.Org) + ":t:d", 2, func() error {
			iamtest.Check(t, h.Devices.SetDeviceDisabled(ctx, h.Admin, h.Org, "t", "d", true))
			err := verify(login("t:d", token))
			iamtest.Check(t, h.Devices.SetDeviceDisabled(ctx, h.Admin, h.Org, "t", "d", false))
			return err
		}},
		{h.Org, refusals.RefusedRule, "device:" + string(h.Org) + ":t:d", 1, func() error {
			l, err := h.Locks.CreateLock(ctx, h.Admin, records.Lock{Org: h.Org, Kind: records.LockAddress, Target: "192.0.2.9", Reason: "x"})
			iamtest.Check(t, err)
			err = verify(login("t:d", token))
			iamtest.Check(t, h.Locks.DeleteLock(ctx, h.Admin, h.Org, l.ID))
			return err
		}},
		{h.Org, refusals.RefusedUnchecked, "device:" + string(h.Org) + ":t:other", 1, func() error {
			h.DB.Fail(errors.New("broken"))
			defer h.DB.Fail(nil)
			return verify(login("t:other", token))
		}},
		{"", refusals.RefusedSession, "", 2, func() error { _, err := h.People.Session(ctx, secret.New("x"), "192.0.2.8"); return err }},
		{"", refusals.RefusedEnrolment, "", 1, func() error {
			_, err := h.Enrolment.Enrol(ctx, secret.New("x"), records.DeviceName{}, iamtest.NewCSR(t), "192.0.2.8")
			return err
		}},
		{"", refusals.RefusedOrg, "person::bob", 2, func() error { _, err := h.Orgs.Org(ctx, bob, h.Org); return err }},
		{other, refusals.RefusedOrg, "application:" + string(other) + ":a", 1, func() error {
			_, err := h.Orgs.Org(ctx, iam.Actor{Principal: auth.Principal{Org: other, Kind: auth.Application, ID: "a"}}, h.Org)
			return err
		}},
		{h.Org, refusals.RefusedPublish, "user:x:y", 5, func() error {
			h.Core().Refusals.Note(refusal.Refusal{Org: string(h.Org), Principal: "user:x:y", Action: auth.Publish.String(), Topic: "t"})
			return refusals.ErrRefused
		}},
		{h.Org, refusals.RefusedReceive, "user:x:y", 1, func() error {
			h.Core().Refusals.Note(refusal.Refusal{Org: string(h.Org), Principal: "user:x:y", Action: auth.Receive.String(), Topic: "t"})
			return refusals.ErrRefused
		}},
	} {
		iamtest.Check(t, h.Refusals.RecordRefusals(ctx, true))
		before := refused(t, h.World)
		for range tc.times {
			if err := tc.refuse(); err == nil {
				t.Fatalf("%s: not refused", tc.class)
			}
		}
		iamtest.Check(t, h.Refusals.RecordRefusals(ctx, true))
		all := refused(t, h.World)[len(before):]
		if len(all) != 1 {
			t.Errorf("%s: %d records: %+v", tc.class, len(all), all)
			continue
		}
		r := all[0]
		if r.Org != string(tc.org) || r.Action != "refuse."+string(tc.class) || r.Detail.Count != tc.times || r.Actor != "system::refusals" ||
			!strings.HasPrefix(r.Target, tc.who) || r.Detail.First.After(r.Detail.Last) || time.Since(r.Detail.First).Abs() > time.Minute {
			t.Errorf("%s: %+v", tc.class, r)
		}
		if tc.class == refusals.RefusedCredential && r.Address != "192.0.2.9" {
			t.Errorf("%s: from %q", tc.class, r.Address)
		}
	}
	iamtest.Check(t, h.Refusals.RecordRefusals(ctx, true)) // nothing is left
	if a, b := len(refused(t, h.World)), len(refused(t, h.World)); a != b {
		t.Errorf("%d, then %d records", a, b)
	}
}

// However often a stranger is refused, the record grows ever less, and counts all.
func TestRefusalsDoNotFillTheRecordInBulk(t *testing.T) {
	testtier.Mark(t, testtier.NoRace)
	w := iamtest.NewWorld(t)
	org := w.NewOrg(t, records.ProfileIoT2)
	minutes := 3 * 24 * 60
	for range minutes {
		for range 100 {
			w.Refusals.NoteRefusal(refusals.NotedRefusal{Org: org, Class: refusals.RefusedCredential, Who: "x"})
		}
		w.Clock.Move(time.Minute)
		iamtest.Check(t, w.Refusals.RecordRefusals(t.Context(), false))
	}
	iamtest.Check(t, w.Refusals.RecordRefusals(t.Context(), true))
	all := refused(t, w)
	sum := int64(0)
	for i, r := range all {
		sum += r.Detail.Count
		if i > 0 && r.Detail.First.Before(all[i-1].Detail.Last) {
			t.Errorf("record %d begins before the one before has ended", i)
		}
	}
	if sum != int64(100*minutes) || len(all) > 15 || len(all) < 8 {
		t.Errorf("%d refusals in %d records", sum, len(all))
	}
	if first := all[0].Detail; first.Count != 100 {
		t.Errorf("the first record is of %d refusals, not of the first minute", first.Count)
	}
	// After a quiet time the next one is told at once.
	w.Clock.Move(3 * refusals.TallyMost)
	iamtest.Check(t, w.Refusals.RecordRefusals(t.Context(), false))
	w.Refusals.NoteRefusal(refusals.NotedRefusal{Org: org, Class: refusals.RefusedCredential, Who: "y"})
	iamtest.Check(t, w.Refusals.RecordRefusals(t.Context(), false))
	if got := refused(t, w); len(got) != len(all)+1 || got[len(all)].Target != "y" || got[len(all)].Detail.Count != 1 {
		t.Errorf("%d records after a quiet time: %+v", len(got), got[len(all):])
	}
}

// Names of organisations that a stranger makes up get no record, and take none
// away from others.
func TestRefusalsOfMadeUpOrganisations(t *testing.T) {
	w := iamtest.NewWorld(t)
	org := w.NewOrg(t, records.ProfileIoT2)
	note := func(org auth.OrgID) {
		w.Refusals.NoteRefusal(refusals.NotedRefusal{Org: org, Class: refusals.RefusedCredential, Who: string(org)})
	}
	note(org)
	iamtest.Check(t, w.Refusals.RecordRefusals(t.Context(), false))
	for i := range 10 * refusals.MaxTallies {
		note(auth.OrgID(fmt.Sprint("made up ", i)))
		if i%100 == 0 {
			note(org)
		}
	}
	if n := iamtest.SizeOf(w.Refusals, "tallied", "all"); n > refusals.MaxUnknown+10 {
		t.Errorf("%d are remembered", n)
	}
	w.Clock.Move(time.Hour)
	iamtest.Check(t, w.Refusals.RecordRefusals(t.Context(), false))
	count := map[string]int64{}
	for _, r := range refused(t, w) {
		count[r.Org] += r.Detail.Count
	}
	if len(count) != 2 || count[string(org)] != 1+10*refusals.MaxTallies/100 || count[""] != 10*refusals.MaxTallies {
		t.Errorf("%v", count)
	}
	if n := len(refused(t, w)); n != 3 {
		t.Errorf("%d records", n)
	}
	if iamtest.SizeOf(w.Refusals, "tallied", "unknown") != 0 {
		t.Errorf("%d are unknown", iamtest.SizeOf(w.Refusals, "tallied", "unknown"))
	}
}

// What cannot be recorded now stays counted.
func TestRefusalsSurviveAFailure(t *testing.T) {
	w := iamtest.NewWorld(t)
	org := w.NewOrg(t, records.ProfileIoT2)
	for i := range 2*refusals.TalliesInTx + 10 {
		w.Refusals.NoteRefusal(refusals.NotedRefusal{Org: org, Class: refusals.RefusalClass(fmt.Sprint("class", i)), Who: "\x1b[2J" + strings.Repeat("x", 5000)})
	}
	w.DB.Fail(errors.New("broken"))
	iamtest.WantCode(t, w.Refusals.RecordRefusals(t.Context(), true), errs.Unavailable)
	w.DB.Fail(nil)
	if n := len(refused(t, w)); n != 0 {
		t.Fatalf("%d records", n)
	}
	iamtest.Check(t, w.Refusals.RecordRefusals(t.Context(), true))
	all := refused(t, w)
	if len(all) != 2*refusals.TalliesInTx+10 {
		t.Errorf("%d records", len(all))
	}
	for _, r := range all {
		if r.Detail.Count != 1 || len(r.Target) > 200 || strings.Contains(r.Target, "\x1b") {
			t.Fatalf("%+v", r)
		}
	}
}

// What was refused before a stop is on the record after it.
func TestKeepRefusalsAtAStop(t *testing.T) {
	w := iamtest.NewWorld(t)
	org := w.NewOrg(t, records.ProfileIoT2)
	ctx, stop := context.WithCancel(t.Context())
	ended := make(chan struct{})
	go func() { defer close(ended); w.Refusals.KeepRefusals(ctx) }()
	w.Refusals.NoteRefusal(refusals.NotedRefusal{Org: org, Class: refusals.RefusedCredential, Who: "x"})
	stop()
	<-ended
	if all := refused(t, w); len(all) != 1 || all[0].Org != string(org) || all[0].Detail.Count != 1 {
		t.Errorf("%+v", all)
	}
}
