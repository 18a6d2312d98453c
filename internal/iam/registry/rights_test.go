package registry

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/credentials"
	"github.com/keepmq/keepmq/internal/iam/devices"
	"github.com/keepmq/keepmq/internal/iam/members"
	"github.com/keepmq/keepmq/internal/iam/people"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
)

// A household of rights: an organisation with a device in a group and one that is
// in none, an owner, and a member who made an API key.
type held struct {
	*world
	org    auth.OrgID
	member iam.Actor
	key    records.Application
	token  secret.String
}

func newHeld(t *testing.T) *held {
	t.Helper()
	h := &held{world: newWorld(t)}
	ctx := t.Context()
	h.org, _ = h.simple(t)
	h.newDevice(t, records.Device{Org: h.org, Type: "t", ID: "other"})
	_, err := h.Devices.CreateGroup(ctx, h.admin, records.Group{Org: h.org, ID: "hall"})
	check(t, err)
	check(t, h.Devices.ChangeGroupDevices(ctx, h.admin, h.org, "hall", []records.DeviceName{{Type: "t", ID: "d"}}, nil))
	h.newPerson(t, "ann")
	h.member = h.join(t, h.org, "ann", "PD_DEVELOPER_USER")
	h.key, h.token, err = h.Applications.CreateApplication(ctx, h.member, records.Application{Org: h.org})
	check(t, err)
	return h
}

func (h *held) actor() iam.Actor { return iam.Actor{Principal: h.key.Principal()} }

// grant returns what the key may do at MQTT.
func (h *held) grant(t *testing.T) (*auth.Grant, error) {
	t.Helper()
	return h.Verifier.Verify(t.Context(), applicationLogin(h.key, h.token))
}

func allows(t *testing.T, g *auth.Grant, a auth.Action, name string) bool {
	t.Helper()
	n, err := topic.ParseName(name)
	check(t, err)
	return g.Allow(a, n) == nil
}

const (
	eventOfD     = "iot-2/type/t/id/d/evt/e/fmt/json"
	eventOfOther = "iot-2/type/t/id/other/evt/e/fmt/json"
	commandToD   = "iot-2/type/t/id/d/cmd/c/fmt/json"
)

// An API key never may do more than whoever made it may do now.
func TestAKeyStaysWithinItsMaker(t *testing.T) {
	h := newHeld(t)
	ctx := t.Context()
	may := func() (manage, command, event bool) {
		_, err := h.Devices.Device(ctx, h.actor(), h.org, "t", "d")
		g, refused := h.grant(t)
		if refused != nil {
			return err == nil, false, false
		}
		return err == nil, allows(t, g, auth.Publish, commandToD), allows(t, g, auth.Receive, eventOfD)
	}
	role := func(name string) error {
		_, err := h.Members.SetMember(ctx, h.admin, h.org, "ann", members.MemberChange{Role: &name})
		return err
	}
	disabled := func(yes bool) error {
		_, err := h.Members.SetMember(ctx, h.admin, h.org, "ann", members.MemberChange{Disabled: &yes})
		return err
	}
	until := func(at time.Time) error {
		_, err := h.Members.SetMember(ctx, h.admin, h.org, "ann", members.MemberChange{Expires: &at})
		return err
	}
	type three [3]bool
	for _, step := range []struct {
		what string
		do   func() error
		want three
	}{
		{"as made", func() error { return nil }, three{true, true, true}},
		{"maker an analyst", func() error { return role("PD_ANALYST_USER") }, three{true, false, true}},
		{"maker a reader", func() error { return role("PD_READER_USER") }, three{true, false, false}},
		{"maker a developer again", func() error { return role("PD_DEVELOPER_USER") }, three{true, true, true}},
		{"maker disabled", func() error { return disabled(true) }, three{}},
		{"maker enabled", func() error { return disabled(false) }, three{true, true, true}},
		{"maker's time is over", func() error {
			if err := until(h.core.Now().Add(time.Minute)); err != nil {
				return err
			}
			if g, err := h.grant(t); err != nil || g.Ref().Expires.IsZero() {
				t.Errorf("its connection does not end with the membership: %v", err)
			}
			h.clock.move(time.Hour)
			return nil
		}, three{}},
		{"maker has no end", func() error { return until(time.Time{}) }, three{true, true, true}},
		{"maker shut out of the installation", func() error { return h.People.SetPersonDisabled(ctx, h.admin, "ann", true) }, three{}},
		{"maker let in again", func() error { return h.People.SetPersonDisabled(ctx, h.admin, "ann", false) }, three{true, true, true}},
		{"taken over by the owner", func() error {
			if err := h.Applications.SetApplicationRights(ctx, h.admin, records.Application{Org: h.org, Key: h.key.Key, Role: rbac.Owner}); err != nil {
				return err
			}
			return h.Members.RemoveMember(ctx, h.admin, h.org, "ann")
		}, three{true, true, true}},
	} {
		check(t, step.do())
		if m, c, e := may(); (three{m, c, e}) != step.want {
			t.Errorf("%s: manages %v, commands %v, receives %v, want %v", step.what, m, c, e, step.want)
		}
	}
}

// Keys made with keys stand on all before them, and their number has an end.
func TestKeysMadeWithKeys(t *testing.T) {
	h := newHeld(t)
	ctx := t.Context()
	maker := h.actor()
	wantCode(t, second(h.CreateApplicationRights(ctx, maker, records.Application{Org: h.org})), errs.Denied) // a standard key makes none
	role := "PD_BACKEND_APP"
	check(t, h.Applications.SetApplicationRights(ctx, h.admin, records.Application{Org: h.org, Key: h.key.Key, Role: role}))
	keys := []records.Application{h.key}
	for range records.MaxMakers {
		p, _, err := h.Applications.CreateApplication(ctx, iam.Actor{Principal: keys[len(keys)-1].Principal()}, records.Application{Org: h.org, Role: role})
		check(t, err)
		keys = append(keys, p)
	}
	last := iam.Actor{Principal: keys[len(keys)-1].Principal()}
	wantCode(t, second(h.CreateApplicationRights(ctx, last, records.Application{Org: h.org, Role: role})), errs.Denied)
	if _, err := h.Devices.Device(ctx, last, h.org, "t", "d"); err != nil {
		t.Error(err)
	}
	wantCode(t, h.Applications.DeleteApplication(ctx, h.admin, h.org, keys[1].Key), errs.Conflict)
	check(t, h.Applications.SetApplicationDisabled(ctx, h.admin, h.org, keys[1].Key, true))
	_, err := h.Devices.Device(ctx, last, h.org, "t", "d")
	wantCode(t, err, errs.Denied)
	check(t, h.Applications.SetApplicationDisabled(ctx, h.admin, h.org, keys[1].Key, false))
	// Neither itself nor one that stands on it.
	wantCode(t, h.Applications.SetApplicationRights(ctx, iam.Actor{Principal: keys[0].Principal()}, records.Application{Org: h.org, Key: keys[0].Key, Role: role}), errs.Denied)
	wantCode(t, h.Applications.SetApplicationRights(ctx, last, records.Application{Org: h.org, Key: keys[0].Key, Role: role}), errs.Denied)
	if _, err := h.Devices.Device(ctx, last, h.org, "t", "d"); err != nil {
		t.Error(err)
	}
}

// CreateApplicationRights is CreateApplication for who looks at the error alone.
func (h *held) CreateApplicationRights(ctx context.Context, a iam.Actor, p records.Application) (records.Application, error) {
	p, _, err := h.Applications.CreateApplication(ctx, a, p)
	return p, err
}

// Nobody gives rights that they do not have, nor takes over what has more.
func TestNobodyGivesMoreThanTheyHave(t *testing.T) {
	h := newHeld(t)
	ctx := t.Context()
	h.newPerson(t, "manager")
	manager := h.join(t, h.org, "manager", rbac.Manager)
	h.newPerson(t, "limited")
	owner, yes := rbac.Owner, true
	strong, _, err := h.Applications.CreateApplication(ctx, h.admin, records.Application{Org: h.org, Role: owner})
	check(t, err)
	rotate := func(a iam.Actor) error {
		_, err := h.Credentials.RotateToken(ctx, a, auth.Principal{Org: h.org, Kind: auth.Application, ID: strong.Key}, credentials.Rotation{})
		return err
	}
	member := func(a iam.Actor, person string, c members.MemberChange) error {
		_, err := h.Members.SetMember(ctx, a, h.org, person, c)
		return err
	}
	invite := func(a iam.Actor, role string) error {
		_, _, err := h.People.Invite(ctx, a, people.Invitation{Org: h.org, Email: "x@example.com", Role: role}, 0)
		return err
	}
	groups := []string{"hall"}
	for name, tc := range map[string]struct {
		err  error
		code errs.Code
	}{
		"key":                         {second(h.CreateApplicationRights(ctx, h.member, records.Application{Org: h.org, Role: owner})), errs.Denied},
		"key of a role that is none":  {second(h.CreateApplicationRights(ctx, h.admin, records.Application{Org: h.org, Role: "king"})), errs.NotFound},
		"key of the operator's role":  {second(h.CreateApplicationRights(ctx, h.admin, records.Application{Org: h.org, Role: rbac.Support})), errs.NotFound},
		"key beyond its role":         {second(h.CreateApplicationRights(ctx, h.admin, records.Application{Org: h.org, Permissions: []string{"audit:read"}})), errs.Invalid},
		"key of no permission":        {second(h.CreateApplicationRights(ctx, h.admin, records.Application{Org: h.org, Permissions: []string{"fly"}})), errs.Invalid},
		"key of a group that is none": {second(h.CreateApplicationRights(ctx, h.admin, records.Application{Org: h.org, Limited: true, Groups: []string{"x"}})), errs.NotFound},
		"key with groups, unlimited":  {second(h.CreateApplicationRights(ctx, h.admin, records.Application{Org: h.org, Groups: groups})), errs.Invalid},
		"a stronger key's token":      {rotate(manager), errs.Denied},
		"a stronger key let in":       {h.Applications.SetApplicationDisabled(ctx, manager, h.org, strong.Key, false), errs.Denied},
		"a stronger key's rights":     {h.Applications.SetApplicationRights(ctx, manager, records.Application{Org: h.org, Key: strong.Key}), errs.Denied},
		"role":                        {second(h.Members.PutRole(ctx, manager, records.Role{Org: h.org, Name: "all", Set: rbac.All})), errs.Denied},
		"member made more":            {member(manager, "ann", members.MemberChange{Role: &owner}), errs.Denied},
		"oneself made more":           {member(manager, "manager", members.MemberChange{Role: &owner}), errs.Denied},
		"owner made less":             {member(manager, "tester", members.MemberChange{Disabled: &yes}), errs.Denied},
		"owner removed":               {h.Members.RemoveMember(ctx, manager, h.org, "tester"), errs.Denied},
		"invitation to more":          {invite(manager, owner), errs.Denied},
		"last owner made less":        {member(h.admin, "tester", members.MemberChange{Limited: &yes}), errs.Conflict},
		"last owner leaves":           {h.Members.RemoveMember(ctx, h.admin, h.org, "tester"), errs.Conflict},
		"maker of a key leaves":       {h.Members.RemoveMember(ctx, h.member, h.org, "ann"), errs.Conflict},
		"person unknown":              {h.People.SetPersonDisabled(ctx, h.admin, "nobody", true), errs.NotFound},
		"oneself shut out":            {h.People.SetPersonDisabled(ctx, h.admin, "tester", true), errs.Invalid},
	} {
		t.Run(name, func(t *testing.T) { wantCode(t, tc.err, tc.code) })
	}
	check(t, h.Applications.SetApplicationDisabled(ctx, manager, h.org, strong.Key, true)) // to take is always possible
	check(t, h.Applications.DeleteApplication(ctx, manager, h.org, strong.Key))
	check(t, h.Members.RemoveMember(ctx, manager, h.org, "manager")) // and to leave
}

// Rights that are limited to resource groups end at their devices: elsewhere there
// is nothing.
func TestResourceGroups(t *testing.T) {
	h := newHeld(t)
	ctx := t.Context()
	check(t, h.Applications.SetApplicationRights(ctx, h.admin, records.Application{Org: h.org, Key: h.key.Key, Role: rbac.Manager, Limited: true, Groups: []string{"hall"}}))
	key := h.actor()
	listed := func() (ids []string) {
		all, _, err := h.Devices.Devices(ctx, key, h.org, devices.DeviceFilter{Prefix: ""}, iam.Page{})
		check(t, err)
		for _, d := range all {
			ids = append(ids, d.ID)
		}
		return ids
	}
	if got := listed(); !slices.Equal(got, []string{"d"}) {
		t.Errorf("listed %q", got)
	}
	if _, err := h.Devices.Device(ctx, key, h.org, "t", "d"); err != nil {
		t.Error(err)
	}
	rotate := func(id string) error {
		_, err := h.Credentials.RotateToken(ctx, key, auth.Principal{Org: h.org, Kind: auth.Device, ID: "t:" + id}, credentials.Rotation{})
		return err
	}
	check(t, rotate("d"))
	for name, err := range map[string]error{
		"see":    second(h.Devices.Device(ctx, key, h.org, "t", "other")),
		"rotate": rotate("other"),
		"delete": h.Devices.DeleteDevice(ctx, key, h.org, "t", "other"),
		"enrol":  second(h.Enrolment.CreateEnrolment(ctx, key, h.org, "t", "other", 0)),
		"certs":  second(h.Certificates.Certificates(ctx, key, h.org, "t", "other")),
		"group":  h.Devices.ChangeGroupDevices(ctx, key, h.org, "hall", []records.DeviceName{{Type: "t", ID: "other"}}, nil),
	} {
		t.Run(name, func(t *testing.T) { wantCode(t, err, errs.NotFound) })
	}
	_, _, err := h.Devices.CreateDevice(ctx, key, records.Device{Org: h.org, Type: "t", ID: "new"})
	wantCode(t, err, errs.Denied)
	receivable, err := h.Access.Receivable(ctx, key, h.org)
	check(t, err)
	if !receivable.Has("t:d") || receivable.Has("t:other") {
		t.Errorf("the key may receive %+v", receivable)
	}

	may := func() [4]bool {
		g, err := h.grant(t)
		check(t, err)
		return [4]bool{allows(t, g, auth.Receive, eventOfD), allows(t, g, auth.Receive, eventOfOther),
			allows(t, g, auth.Publish, commandToD), allows(t, g, auth.Publish, strings.Replace(commandToD, "/d/", "/other/", 1))}
	}
	if got := may(); got != [4]bool{true, false, true, false} {
		t.Errorf("in the group: %v", got)
	}
	check(t, h.Devices.ChangeGroupDevices(ctx, h.admin, h.org, "hall", []records.DeviceName{{Type: "t", ID: "other"}}, []records.DeviceName{{Type: "t", ID: "d"}}))
	if got := may(); got != [4]bool{false, true, false, true} || !slices.Equal(listed(), []string{"other"}) {
		t.Errorf("after the devices changed: %v, %q", got, listed())
	}
	check(t, h.Devices.DeleteDevice(ctx, h.admin, h.org, "t", "other"))
	h.newDevice(t, records.Device{Org: h.org, Type: "t", ID: "other"})
	if got := may(); got != [4]bool{} {
		t.Errorf("a later device of the same name: %v", got)
	}
	check(t, h.Devices.DeleteGroup(ctx, h.admin, h.org, "hall"))
	if got := may(); got != [4]bool{} || len(listed()) != 0 {
		t.Errorf("without a group: %v", got)
	}
	// A maker who is limited limits what they made.
	groups, yes := []string{}, true
	for _, a := range []iam.Actor{h.admin, h.member} {
		check(t, h.Applications.SetApplicationRights(ctx, a, records.Application{Org: h.org, Key: h.key.Key}))
	}
	if len(listed()) != 2 {
		t.Errorf("unlimited again: %q", listed())
	}
	check(t, second(h.Members.SetMember(ctx, h.admin, h.org, "ann", members.MemberChange{Limited: &yes, Groups: &groups})))
	if len(listed()) != 0 {
		t.Errorf("with a limited maker: %q", listed())
	}
}

// What limits there are for groups, the hundredth device finds out.
func TestGroupLimits(t *testing.T) {
	w := newWorld(t)
	ctx := t.Context()
	org, _ := w.simple(t)
	for i := range records.MaxGroupsOf + 1 {
		id := "g" + string(rune('a'+i))
		_, err := w.Devices.CreateGroup(ctx, w.admin, records.Group{Org: org, ID: id})
		check(t, err)
		err = w.Devices.ChangeGroupDevices(ctx, w.admin, org, id, []records.DeviceName{{Type: "t", ID: "d"}}, nil)
		if i < records.MaxGroupsOf {
			check(t, err)
		} else {
			wantCode(t, err, errs.Exhausted)
		}
	}
	many := make([]records.DeviceName, records.MaxGroupChange+1)
	wantCode(t, w.Devices.ChangeGroupDevices(ctx, w.admin, org, "ga", many, nil), errs.Invalid)
	wantCode(t, w.Devices.ChangeGroupDevices(ctx, w.admin, org, "ga", []records.DeviceName{{Type: "t", ID: "x"}}, nil), errs.NotFound)
	wantCode(t, second(w.Devices.CreateGroup(ctx, w.admin, records.Group{Org: org, ID: "a b"})), errs.Invalid)
	wantCode(t, second(w.Devices.CreateGroup(ctx, w.admin, records.Group{Org: org, ID: "ga"})), errs.Conflict)
	for i := range members.MaxRoles + 1 {
		_, err := w.Members.PutRole(ctx, w.admin, records.Role{Org: org, Name: "r" + string(rune('a'+i)), Set: rbac.Of(rbac.OrgRead)})
		if i < members.MaxRoles {
			check(t, err)
		} else {
			wantCode(t, err, errs.Exhausted)
		}
	}
}

// An invitation is good once, for a while, and no more than whoever invited.
func TestInvitations(t *testing.T) {
	h := newHeld(t)
	ctx := t.Context()
	h.newPerson(t, "boss")
	boss := h.join(t, h.org, "boss", rbac.Manager)
	invite := func(role string) secret.String {
		_, code, err := h.People.Invite(ctx, boss, people.Invitation{Org: h.org, Email: "bob@example.com", Role: role}, 0)
		check(t, err)
		return code
	}
	code := invite("auditor")
	token, a, err := h.People.Enter(ctx, code, "Bob", people.ForCLI, "192.0.2.7:1", "test")
	check(t, err)
	signedIn, err := h.People.Session(ctx, token, "192.0.2.7:1")
	check(t, err)
	if signedIn.Admin || signedIn.Principal != a.Principal {
		t.Errorf("%+v", signedIn)
	}
	if orgs, _, err := h.Orgs.Orgs(ctx, signedIn, iam.Page{}); err != nil || len(orgs) != 1 || orgs[0].ID != h.org {
		t.Errorf("%+v %v", orgs, err)
	}
	if mine, err := h.Members.Memberships(ctx, signedIn); err != nil || len(mine) != 1 || mine[0].Role != "auditor" || mine[0].Name != "Bob" {
		t.Errorf("%+v %v", mine, err)
	}
	enter := func(code secret.String) error {
		_, _, err := h.People.Enter(ctx, code, "Carl", people.ForCLI, "", "")
		return err
	}
	wantCode(t, enter(code), errs.Unauthenticated) // used
	wantCode(t, enter(secret.New("guess")), errs.Unauthenticated)
	late := invite("auditor")
	h.clock.move(people.DefaultInvitation)
	wantCode(t, enter(late), errs.Unauthenticated)
	weaker := invite("auditor")
	reader := rbac.Reader
	check(t, second(h.Members.SetMember(ctx, h.admin, h.org, "boss", members.MemberChange{Role: &reader})))
	wantCode(t, enter(weaker), errs.Unauthenticated)
	for name, tc := range map[string]people.Invitation{
		"email": {Email: "Bob <bob@example.com>"}, "none": {}, "role": {Email: "b@example.com", Role: "king"},
	} {
		tc.Org = h.org
		if _, _, err := h.People.Invite(ctx, h.admin, tc, 0); errs.CodeOf(err) != errs.Invalid && errs.CodeOf(err) != errs.NotFound {
			t.Errorf("%s: %v", name, err)
		}
	}
	_, _, err = h.People.Invite(ctx, h.admin, people.Invitation{Org: h.org, Email: "b@example.com"}, time.Minute)
	wantCode(t, err, errs.Invalid)
	people := func() (n int) { return h.count(t, "person") }
	before := people()
	wantCode(t, enter(secret.New("guess")), errs.Unauthenticated)
	if people() != before {
		t.Error("a refused invitation made a person")
	}
}

// An administrator of the installation oversees organisations, and does not look
// into them.
func TestAdministratorsDoNotLookIn(t *testing.T) {
	h := newHeld(t)
	ctx := t.Context()
	operator := h.newPerson(t, "operator")
	operator.Admin = true
	if _, err := h.Orgs.Org(ctx, operator, h.org); err != nil {
		t.Error(err)
	}
	if _, err := h.Limits.OrgLimits(ctx, operator, h.org); err != nil {
		t.Error(err)
	}
	for name, err := range map[string]error{
		"devices": third(h.Devices.Devices(ctx, operator, h.org, devices.DeviceFilter{}, iam.Page{})),
		"device":  second(h.Devices.Device(ctx, operator, h.org, "t", "d")),
		"members": third(h.Members.Members(ctx, operator, h.org, iam.Page{})),
		"invite":  third(h.People.Invite(ctx, operator, people.Invitation{Org: h.org, Email: "o@example.com", Role: rbac.Owner}, 0)),
		"receive": second(h.Access.Receivable(ctx, operator, h.org)),
		"key":     second(h.CreateApplicationRights(ctx, operator, records.Application{Org: h.org})),
	} {
		t.Run(name, func(t *testing.T) { wantCode(t, err, errs.Denied) })
	}
	_, err := h.Orgs.Org(ctx, operator, "nope00")
	wantCode(t, err, errs.NotFound)
	stranger := h.newPerson(t, "stranger")
	_, err = h.Orgs.Org(ctx, stranger, h.org)
	wantCode(t, err, errs.NotFound)
}
