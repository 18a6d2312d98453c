package home_test

import (
	"context"
	"log/slog"
	"testing"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/integration/home"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// leave says on "leave" that id is gone.
func (h *house) leave(who, id string) error {
	h.t.Helper()
	m := message(h.t, who, "leave", id)
	m.Retain = false
	return h.keeper.Check(h.t.Context(), m)
}

// A leave ID is whose it was announced for first, for as long as that is so. Every
// row is one message after the other; one without a payload says who leaves.
func TestLeaveIDs(t *testing.T) {
	h := newHouse(t)
	for i, row := range []struct {
		who, announced, payload, leaves string
		ok                              bool
	}{
		{who: "ann", leaves: "ann-7", ok: true}, // its will, before it has announced anything
		{who: "ann", announced: "ann/lamp", payload: `{"lastWillID":"ann-7"}`, ok: true},
		{who: "ann", announced: "ann/tv", payload: `{"topic":"ann/set","lastWillID":"ann-7"}`, ok: true},
		{who: "bob", announced: "bob/x", payload: `{"lastWillID":"ann-7"}`},
		{who: "bob", announced: "bob/x", payload: `{"lastWillID":"bob-1"}`, ok: true},
		{who: "bob", announced: "bob/y", payload: `{"lastWillID":"bob\u002d2"}`, ok: true},
		{who: "ann", announced: "ann/lamp", payload: `{"lastWillID":"bob-2"}`},
		{who: "bob", leaves: "ann-7"},
		{who: "bob", leaves: "ann/lamp"},
		{who: "bob", leaves: "ann/set"},
		{who: "bob", leaves: "ann/tv"},
		{who: "ann", leaves: "bob-1"},
		{who: "bob", leaves: "bob-1", ok: true},
		{who: "bob", leaves: "bob/x", ok: true},
		{who: "bob", leaves: "bob/+"},
		{who: "bob", leaves: ""},
		{who: "ann", leaves: "ann-7", ok: true},
		{who: "ann", announced: "ann/lamp", payload: `{"lastWillID":"ann-7"}`, ok: true}, // again
		{who: "ann", announced: "ann/lamp", payload: `{"lastWillID":"ann-8"}`, ok: true},
		{who: "bob", leaves: "ann-7"}, // the other device has it still
		{who: "ann", announced: "ann/tv", ok: true},
		{who: "bob", announced: "bob/x", payload: `{"lastWillID":"ann-7"}`, ok: true},
	} {
		var err error
		if row.announced != "" {
			err = h.publish(row.who, "announce/"+row.announced, row.payload)
		} else {
			err = h.leave(row.who, row.leaves)
		}
		if (err == nil) != row.ok || err != nil && errs.CodeOf(err) != errs.Denied {
			t.Errorf("row %d: %+v: %v", i, row, err)
		}
	}
}

func TestCannotLookAtAnnouncements(t *testing.T) {
	k := home.New(home.Config{Roots: roots, Engine: failing{}, Log: slog.New(slog.DiscardHandler), Orgs: func(context.Context) ([]auth.OrgID, error) { return nil, nil }})
	leave := message(t, "ann", "leave", "7")
	leave.Retain = false
	for _, m := range []struct {
		what string
		err  error
	}{{"leave", k.Check(t.Context(), leave)}, {"announce", k.Check(t.Context(), message(t, "ann", "announce/ann/x", `{"lastWillID":"7"}`))}} {
		if errs.CodeOf(m.err) != errs.Unavailable {
			t.Errorf("%s: %v", m.what, m.err)
		}
	}
}
