package enrolment_test

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/enrolment"
	"github.com/keepmq/keepmq/internal/iam/iamtest"
	"github.com/keepmq/keepmq/internal/iam/leavers"
	"github.com/keepmq/keepmq/internal/iam/members"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// With one token devices enrol under names of their own, are made by that, and are
// devices like any others then.
func TestBatch(t *testing.T) {
	w := iamtest.NewWorld(t)
	ctx := t.Context()
	org, _ := w.Simple(t)
	w.NewType(t, org, "g", records.ClassGateway)
	w.NewType(t, org, "other", records.ClassDevice)
	b, token := w.NewBatch(t, enrolment.Batch{Org: org, Types: []string{"t", "g"}, Names: "hall-?-*", Most: 3})
	csr := iamtest.NewCSR(t)
	enrol := func(typ, id string, csr []byte) error {
		t.Helper()
		_, err := w.Enrolment.Enrol(ctx, token, records.DeviceName{Type: typ, ID: id}, csr, "192.0.2.9")
		return err
	}
	chain, err := w.Enrolment.Enrol(ctx, token, records.DeviceName{Type: "t", ID: "hall-1-a"}, csr, "192.0.2.9")
	iamtest.Check(t, err)
	_, err = w.Verifier.Verify(ctx, iamtest.CertLogin(org, "t:hall-1-a", chain[0]))
	iamtest.Check(t, err)
	iamtest.Check(t, enrol("t", "hall-1-a", csr)) // the answer got lost
	iamtest.Check(t, enrol("g", "hall-1-a", csr))
	for what, x := range map[string]struct {
		typ, id string
		csr     []byte
		code    errs.Code
	}{
		"another key":         {"t", "hall-1-a", iamtest.NewCSR(t), errs.Conflict},
		"another type":        {"other", "hall-1-a", csr, errs.Denied},
		"another name":        {"t", "hall-1", csr, errs.Denied},
		"no name":             {"", "", csr, errs.Invalid},
		"no name of a device": {"t", "hall-1-a/b", csr, errs.Invalid},
		"a broken request":    {"t", "hall-2-a", []byte("x"), errs.Invalid},
	} {
		t.Run(what, func(t *testing.T) { iamtest.WantCode(t, enrol(x.typ, x.id, x.csr), x.code) })
	}
	// What was made in another way is not for the taking.
	w.NewDevice(t, records.Device{Org: org, Type: "t", ID: "hall-2-taken"})
	iamtest.WantCode(t, enrol("t", "hall-2-taken", iamtest.NewCSR(t)), errs.Conflict)
	// And who was deleted does not come back.
	iamtest.Check(t, w.Devices.DeleteDevice(ctx, w.Admin, org, "t", "hall-1-a"))
	iamtest.WantCode(t, enrol("t", "hall-1-a", csr), errs.Denied)
	w.NewDevice(t, records.Device{Org: org, Type: "t", ID: "hall-1-a"}) // nor as its successor
	iamtest.WantCode(t, enrol("t", "hall-1-a", csr), errs.Denied)

	iamtest.Check(t, enrol("t", "hall-3-a", iamtest.NewCSR(t)))
	iamtest.WantCode(t, enrol("t", "hall-3-b", iamtest.NewCSR(t)), errs.Exhausted)
	all, err := w.Enrolment.Batches(ctx, w.Admin, org)
	iamtest.Check(t, err)
	if len(all) != 1 || all[0].ID != b.ID || all[0].Used != 3 || all[0].Most != 3 || all[0].Maker != w.Admin.Principal {
		t.Errorf("%+v", all)
	}
	uses, next, err := w.Enrolment.BatchUses(ctx, w.Admin, org, b.ID, iam.Page{Limit: 2})
	iamtest.Check(t, err)
	more, end, err := w.Enrolment.BatchUses(ctx, w.Admin, org, b.ID, iam.Page{Limit: 2, After: next})
	iamtest.Check(t, err)
	if got := fmt.Sprint(uses[0].Device, uses[1].Device, more[0].Device, end); got != "g:hall-1-a t:hall-1-a t:hall-3-a" || uses[0].Address != "192.0.2.9" {
		t.Errorf("used by %s: %+v", got, uses)
	}
}

// A token is good until its end, until somebody ends it, and as long as whoever made
// it may do so.
func TestBatchEnds(t *testing.T) {
	for what, end := range map[string]func(w *iamtest.World, org auth.OrgID, b enrolment.Batch){
		"time": func(w *iamtest.World, _ auth.OrgID, _ enrolment.Batch) { w.Clock.Move(enrolment.DefaultBatch) },
		"somebody": func(w *iamtest.World, org auth.OrgID, b enrolment.Batch) {
			iamtest.Check(t, w.Enrolment.EndBatch(t.Context(), w.Admin, org, b.ID))
			iamtest.WantCode(t, w.Enrolment.EndBatch(t.Context(), w.Admin, org, b.ID), errs.NotFound)
		},
		"its maker left": func(w *iamtest.World, org auth.OrgID, _ enrolment.Batch) {
			require.Value(w.Leavers.Remove(t.Context(), w.Admin, org, "ann", leavers.Choices{DeviceTokens: leavers.Keep}))
		},
		"its maker has another role": func(w *iamtest.World, org auth.OrgID, _ enrolment.Batch) {
			role := rbac.Reader
			_, err := w.Members.SetMember(t.Context(), w.Admin, org, "ann", members.MemberChange{Role: &role})
			iamtest.Check(t, err)
		},
		"its maker is locked out": func(w *iamtest.World, org auth.OrgID, _ enrolment.Batch) {
			_, err := w.Locks.CreateLock(t.Context(), w.Admin, records.Lock{Org: org, Kind: records.LockPrincipal, Target: "person:ann", Reason: "x"})
			iamtest.Check(t, err)
		},
		"the type is locked out": func(w *iamtest.World, org auth.OrgID, _ enrolment.Batch) {
			_, err := w.Locks.CreateLock(t.Context(), w.Admin, records.Lock{Org: org, Kind: records.LockType, Target: "t", Reason: "x"})
			iamtest.Check(t, err)
		},
		"the organisation is disabled": func(w *iamtest.World, org auth.OrgID, _ enrolment.Batch) {
			iamtest.Check(t, w.Orgs.SetOrgDisabled(t.Context(), w.Admin, org, true))
		},
	} {
		t.Run(what, func(t *testing.T) {
			w := iamtest.NewWorld(t)
			org, _ := w.Simple(t)
			w.NewPerson(t, "ann")
			b, token, err := w.Enrolment.CreateBatch(t.Context(), w.Join(t, org, "ann", "manager"), enrolment.Batch{Org: org, Types: []string{"t"}, Most: 5}, 0)
			iamtest.Check(t, err)
			_, err = w.Enrolment.Enrol(t.Context(), token, records.DeviceName{Type: "t", ID: "a"}, iamtest.NewCSR(t), "192.0.2.9")
			iamtest.Check(t, err)
			end(w, org, b)
			before := w.Count(t, "device")
			_, err = w.Enrolment.Enrol(t.Context(), token, records.DeviceName{Type: "t", ID: "b"}, iamtest.NewCSR(t), "192.0.2.9")
			if code := errs.CodeOf(err); err == nil || code != errs.Unauthenticated && code != errs.Denied {
				t.Errorf("enrolled: %v", err)
			}
			if w.Count(t, "device") != before {
				t.Error("a device was made")
			}
		})
	}
}

func TestBatchRefusals(t *testing.T) {
	w := iamtest.NewWorld(t)
	org, _ := w.Simple(t)
	for what, x := range map[string]struct {
		b    enrolment.Batch
		life time.Duration
		code errs.Code
	}{
		"no type":           {enrolment.Batch{Most: 1}, 0, errs.Invalid},
		"an unknown type":   {enrolment.Batch{Types: []string{"x"}, Most: 1}, 0, errs.NotFound},
		"nobody":            {enrolment.Batch{Types: []string{"t"}}, 0, errs.Invalid},
		"too many":          {enrolment.Batch{Types: []string{"t"}, Most: enrolment.MaxBatchDevices + 1}, 0, errs.Invalid},
		"too long":          {enrolment.Batch{Types: []string{"t"}, Most: 1}, enrolment.MaxBatch + 1, errs.Invalid},
		"a bad pattern":     {enrolment.Batch{Types: []string{"t"}, Most: 1, Names: "[a-"}, 0, errs.Invalid},
		"a long pattern":    {enrolment.Batch{Types: []string{"t"}, Most: 1, Names: strings.Repeat("*", 129)}, 0, errs.Invalid},
		"a bad explanation": {enrolment.Batch{Types: []string{"t"}, Most: 1, Description: "\x1b"}, 0, errs.Invalid},
	} {
		x.b.Org = org
		_, _, err := w.Enrolment.CreateBatch(t.Context(), w.Admin, x.b, x.life)
		if errs.CodeOf(err) != x.code {
			t.Errorf("%s: %v", what, err)
		}
	}
	w.NewPerson(t, "almost")
	// Who may give devices certificates, and not make them, makes no batch.
	_, _, err := w.Enrolment.CreateBatch(t.Context(), w.Almost(t, rbac.DeviceWrite), enrolment.Batch{Org: org, Types: []string{"t"}, Most: 1}, 0)
	iamtest.WantCode(t, err, errs.Denied)
	b, _ := w.NewBatch(t, enrolment.Batch{Org: org, Types: []string{"t"}, Most: 1})
	twin := w.NewOrg(t, records.ProfileIoT2)
	_, _, err = w.Enrolment.BatchUses(t.Context(), w.Admin, twin, b.ID, iam.Page{})
	iamtest.WantCode(t, err, errs.NotFound)
	iamtest.WantCode(t, w.Enrolment.EndBatch(t.Context(), w.Admin, twin, b.ID), errs.NotFound)
}

// No more devices enrol than may, however many come at once.
func TestBatchIsBounded(t *testing.T) {
	w := iamtest.NewWorld(t)
	org, _ := w.Simple(t)
	_, token := w.NewBatch(t, enrolment.Batch{Org: org, Types: []string{"t"}, Most: 3})
	var wg sync.WaitGroup
	results := make(chan error, 8)
	for i := range cap(results) {
		csr := iamtest.NewCSR(t)
		wg.Go(func() {
			_, err := w.Enrolment.Enrol(context.Background(), token, records.DeviceName{Type: "t", ID: fmt.Sprint("n", i)}, csr, "")
			results <- err
		})
	}
	wg.Wait()
	close(results)
	good := 0
	for err := range results {
		if err == nil {
			good++
		} else if errs.CodeOf(err) != errs.Exhausted {
			t.Error(err)
		}
	}
	if good != 3 || w.Count(t, "device") != 4 {
		t.Errorf("%d enrolled", good)
	}
}

// A server that dies between two steps costs the device nothing but time: it asks
// again with the same key.
func TestBatchAgainAfterFailure(t *testing.T) {
	w := iamtest.NewWorld(t)
	org, _ := w.Simple(t)
	_, token := w.NewBatch(t, enrolment.Batch{Org: org, Types: []string{"t"}, Most: 1})
	csr := iamtest.NewCSR(t)
	r := withIssuer(w, hooked{Authority: w.CA, before: func() error { return iamtest.ErrDisk }})
	_, err := r.Enrolment.Enrol(t.Context(), token, records.DeviceName{Type: "t", ID: "a"}, csr, "")
	iamtest.WantCode(t, err, errs.Unavailable)
	_, err = w.Enrolment.Enrol(t.Context(), token, records.DeviceName{Type: "t", ID: "a"}, iamtest.NewCSR(t), "")
	iamtest.WantCode(t, err, errs.Conflict)
	_, err = w.Enrolment.Enrol(t.Context(), token, records.DeviceName{Type: "t", ID: "a"}, csr, "")
	iamtest.Check(t, err)
}
