package verify_test

import (
	"testing"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/access"
	"github.com/keepmq/keepmq/internal/iam/iamtest"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/quota"
	"github.com/keepmq/keepmq/internal/mqtt/refusal"
)

// Which limits were reached, and what was refused, names devices: whoever is limited to
// some devices learns it of those, and an operator of nobody.
func TestWhatIsKnownOfOthers(t *testing.T) {
	h := iamtest.NewHeld(t)
	ctx := t.Context()
	org := string(h.Org)
	d, other := auth.Principal{Kind: auth.Device, ID: "t:d"}, auth.Principal{Kind: auth.Device, ID: "t:other"}
	key := auth.Principal{Kind: auth.Application, ID: h.Key.Key}
	var events []quota.Event
	numbers := map[auth.Principal]string{}
	for _, who := range []auth.Principal{d, other, key} {
		name := who.Kind.String() + ":" + org + ":" + who.ID
		events = append(events, quota.Event{Org: org, Principal: name})
		numbers[who] = h.Core().Refusals.Note(refusal.Refusal{Org: org, Principal: name, Action: "publish"})
	}
	p, _, err := h.Applications.CreateApplication(ctx, h.Admin, records.Application{Org: h.Org, Role: rbac.Owner, Limited: true, Groups: []string{"hall"}})
	iamtest.Check(t, err)
	limited := iam.Actor{Principal: p.Principal()}
	h.NewPerson(t, "operator")
	operator := iam.Actor{Principal: auth.Principal{Kind: auth.Person, ID: "operator"}, Admin: true}
	everybody := auth.Principal{}
	for _, tt := range []struct {
		name string
		a    iam.Actor
		who  auth.Principal
		want int // of 3; else
		code errs.Code
	}{
		{"a manager, of all", h.Admin, everybody, 3, 0},
		{"a manager, of one", h.Admin, d, 1, 0},
		{"a manager, of a key", h.Admin, key, 1, 0},
		{"limited, of their device", limited, d, 1, 0},
		{"limited, of another", limited, other, 0, errs.NotFound},
		{"limited, of a key", limited, key, 0, errs.Denied},
		{"limited, of all", limited, everybody, 0, errs.Denied},
		{"an operator, of all", operator, everybody, 0, errs.Denied},
		{"an operator, of one", operator, d, 0, errs.Denied},
	} {
		reached, err := h.Limits.LimitEvents(ctx, tt.a, h.Org, tt.who, events)
		refused, err2 := h.Verifier.RefusedLately(ctx, tt.a, h.Org, tt.who)
		if len(reached) != tt.want || len(refused) != tt.want {
			t.Errorf("%s: %d events and %d refusals, want %d", tt.name, len(reached), len(refused), tt.want)
		}
		if tt.want == 0 {
			iamtest.WantCode(t, err, tt.code)
			iamtest.WantCode(t, err2, tt.code)
		} else {
			iamtest.Check(t, err)
			iamtest.Check(t, err2)
		}
	}
	iamtest.Check(t, iamtest.Second(h.Verifier.Refused(ctx, limited, h.Org, numbers[d])))
	for _, who := range []auth.Principal{other, key} {
		iamtest.WantCode(t, iamtest.Second(h.Verifier.Refused(ctx, limited, h.Org, numbers[who])), errs.NotFound)
	}
}

// A gateway may be called a device, as it is where its credentials are; nobody else is
// called what they are not.
func TestIsAbout(t *testing.T) {
	for _, tt := range []struct {
		logged string
		who    auth.Principal
		want   bool
	}{
		{"device:o:t:d", auth.Principal{Kind: auth.Device, ID: "t:d"}, true},
		{"gateway:o:t:d", auth.Principal{Kind: auth.Device, ID: "t:d"}, true},
		{"device:o:t:d", auth.Principal{Kind: auth.Gateway, ID: "t:d"}, false},
		{"user:o:t:d", auth.Principal{Kind: auth.Device, ID: "t:d"}, false},
		{"device:o:t:de", auth.Principal{Kind: auth.Device, ID: "t:d"}, false},
		{"device", auth.Principal{Kind: auth.Device, ID: "t:d"}, false},
	} {
		if access.IsAbout(tt.logged, tt.who) != tt.want {
			t.Errorf("%q, %v: %v", tt.logged, tt.who, !tt.want)
		}
	}
}
