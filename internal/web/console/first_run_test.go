package console_test

import (
	"context"
	"html"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/people"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

func (a answer) leadsTo(t testing.TB, path string) {
	t.Helper()
	if got := a.is(t, http.StatusSeeOther).header.Get("Location"); got != path {
		t.Errorf("it leads to %q, want %q", got, path)
	}
}

var shownToken = regexp.MustCompile(`-u use-token-auth -P (\S+)`)

// The steps follow from what there is, and each can be come back to.
func TestFirstSteps(t *testing.T) {
	f := start(t)
	f.do(t, "POST", "/sign-in/"+f.first.ConsoleCode.Reveal()).leadsTo(t, "/start")
	f.do(t, "GET", "/start").leadsTo(t, "/start/you")
	f.do(t, "GET", "/start/you").is(t, http.StatusOK).says(t, "Welcome")
	f.do(t, "GET", "/start/nothing").is(t, http.StatusNotFound)
	f.post(t, "/start/nothing", nil).is(t, http.StatusNotFound)
	you := url.Values{"name": {"Ann"}, "email": {"ann@example.com"}, "password": {"short"}}
	f.post(t, "/start/you", you).is(t, http.StatusUnprocessableEntity).says(t, "at least 10 characters").says(t, `value="ann@example.com"`)
	you.Set("password", "purple tractor sings oddly")
	f.post(t, "/start/you", you).leadsTo(t, "/start/factor")
	f.do(t, "GET", "/start").leadsTo(t, "/start/factor")
	f.do(t, "GET", "/start/you").is(t, http.StatusOK).says(t, "You can sign in")

	id := regexp.MustCompile(`name="id" value="([^"]+)"`).FindStringSubmatch(f.post(t, "/start/factor", url.Values{"name": {"phone"}}).is(t, http.StatusOK).says(t, "data:image/png").body)
	again := f.post(t, "/start/factor", url.Values{"id": {id[1]}, "code": {"000000"}}).is(t, http.StatusUnprocessableEntity).says(t, id[1])
	if strings.Contains(again.body, "data:image/png") {
		t.Error("the key of the authenticator is shown again")
	}

	org := string(f.first.Org.ID)
	device := url.Values{"org": {org}, "name": {"Ann's <workshop>"}, "type": {"lamp"}, "id": {"l-1"}}
	page := f.post(t, "/start/device", device).is(t, http.StatusOK).says(t, f.first.Org.Name).says(t, "Waiting for the first message")
	token := shownToken.FindStringSubmatch(html.UnescapeString(page.body))
	if token == nil || token[1] == "ITS-TOKEN" {
		t.Fatalf("the token is not in the lines to copy: %s", page.body)
	}
	f.post(t, "/start/device", device).is(t, http.StatusUnprocessableEntity).says(t, "exists")

	// Nowhere else, and not again.
	for _, path := range []string{"/start/ready?type=lamp&id=l-1&org=", "/connect?type=lamp&id=l-1&org="} {
		if a := f.do(t, "GET", path+org).is(t, http.StatusOK).says(t, "ITS-TOKEN"); strings.Contains(a.body, token[1]) {
			t.Errorf("%s shows the token", path)
		}
	}
	page = f.post(t, "/start/token", device).is(t, http.StatusOK)
	if next := shownToken.FindStringSubmatch(html.UnescapeString(page.body)); next == nil || next[1] == token[1] {
		t.Errorf("there is no new token: %v", next)
	}
	f.do(t, "GET", "/start/ready?type=lamp&id=l-2&org="+org).is(t, http.StatusNotFound)
}

// An organisation of MQTT users has a user in the place of the device.
func TestFirstUser(t *testing.T) {
	f := start(t)
	f.signIn(t)
	for profile, topic := range map[string]string{records.ProfilePlain: "home/ann/climate", records.ProfileHome: "current/ann/climate"} {
		org, err := f.registry.Orgs.CreateOrg(context.Background(), f.admin, records.Org{Name: profile, Profile: profile})
		must(t, err)
		f.do(t, "GET", "/connect?org="+string(org.ID)).is(t, http.StatusOK).says(t, "As the user")
		f.do(t, "GET", "/connect?user=ann%0Areboot&org="+string(org.ID)).is(t, http.StatusBadRequest)
		f.do(t, "GET", "/start/ready?id=ann%0Areboot&org="+string(org.ID)).is(t, http.StatusBadRequest)
		f.post(t, "/start/device", url.Values{"org": {string(org.ID)}, "id": {"ann"}}).is(t, http.StatusOK).says(t, `data-source="`+topic+`"`).says(t, string(org.ID)+"/ann")
		f.post(t, "/start/token", url.Values{"org": {string(org.ID)}, "id": {"ann"}}).is(t, http.StatusOK)
	}
}

// Who may only look makes nothing by these pages.
func TestFirstStepsAskForRights(t *testing.T) {
	f := start(t)
	f.signIn(t)
	ctx, org := context.Background(), f.first.Org.ID
	_, code, err := f.registry.People.Invite(ctx, f.admin, people.Invitation{Org: org, Email: "ann@example.com", Role: "auditor"}, 0)
	must(t, err)
	f.do(t, "POST", "/sign-out").is(t, http.StatusSeeOther)
	f.post(t, "/join/"+code.Reveal(), url.Values{"new": {"yes"}, "name": {"Ann"}}).is(t, http.StatusSeeOther)
	form := url.Values{"org": {string(org)}, "type": {"sensor"}, "id": {"sensor-1"}}
	f.post(t, "/start/token", form).is(t, http.StatusUnprocessableEntity)
	form.Set("id", "mine")
	f.post(t, "/start/device", form).is(t, http.StatusUnprocessableEntity)
	form.Set("name", "Mine")
	f.post(t, "/start/device", form).is(t, http.StatusUnprocessableEntity)
	if _, err := f.registry.Devices.Device(ctx, f.admin, org, "sensor", "mine"); err == nil {
		t.Error("there is a device")
	}
	if o, err := f.registry.Orgs.Org(ctx, iam.Actor{Principal: auth.Principal{Kind: auth.System, ID: "test"}, Admin: true}, org); err != nil || o.Name == "Mine" {
		t.Errorf("the organisation is called %q, %v", o.Name, err)
	}
}

// Whoever has pasted the first start's login line stays signed in there after the wizard.
func TestWizardKeepsTheCommandLine(t *testing.T) {
	f := start(t)
	f.signIn(t)
	f.post(t, "/start/you", url.Values{"name": {"Ann"}, "email": {"ann@example.com"}, "password": {"purple tractor sings oddly"}}).leadsTo(t, "/start/factor")
	count := func() int {
		sessions, err := f.registry.People.Sessions(t.Context(), f.admin)
		must(t, err)
		return len(sessions)
	}
	_, _, err := f.registry.People.SignIn(t.Context(), f.first.CLICode, "", "")
	must(t, err)
	if n := count(); n != 2 {
		t.Fatalf("there are %d sessions, want the browser's and the command line's", n)
	}
	f.post(t, "/start/you", url.Values{"name": {"Ann"}, "email": {"ann@example.com"}, "present": {"purple tractor sings oddly"},
		"password": {"another long and fine one"}}).leadsTo(t, "/start/factor")
	if n := count(); n != 1 {
		t.Errorf("a changed password leaves %d sessions", n)
	}
}
