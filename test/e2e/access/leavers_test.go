package access

import (
	"encoding/json"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
)

// A leaver is a member with a link, a route, an automation, an invitation and a queued command.
type leaver struct {
	namesake
	member      *account
	board, link string // paths
	invitation  string // its code
}

func newLeaver(t *testing.T, rights object) leaver {
	t.Parallel()
	s, _ := newCustomerSite(t)
	l := leaver{namesake: s.newNamesake("shop")}
	s.createDeviceOf("south", "shop:far")
	l.member = s.join(s.operator.invite("lea", rights), "lea")
	l.board = l.dashboard(object{"audience": "org"})
	l.link = l.pathOf(l.member.succeeds("POST "+l.board+"/links", object{"name": "wall"}).text("url"))
	route := object{"name": "copy", "from": "iot-2/type/+/id/+/evt/e/fmt/json", "to": "topic:iot-2/type/{type}/id/{device}/cmd/c/fmt/json"}
	l.member.succeeds("POST /routes", route)
	l.automation(l.member, object{"type": l.name})
	l.invitation = l.member.invite("friend", limitedTo(nil, l.name))
	l.member.succeeds("POST /commands", object{"devices": []string{l.device}, "name": "open"})
	return l
}

func (l leaver) pathOf(address string) string {
	parsed, err := url.Parse(address)
	require.OK(l.t, err)
	return parsed.Path
}

func (l leaver) opens(link string) bool {
	nobody := &account{site: l.site}
	return l.send(nobody.newRequest("GET", link, nil)).ok()
}

func (l leaver) shows(request, text string) {
	l.t.Helper()
	if body := l.operator.succeeds(request, nil).body; !strings.Contains(body, text) {
		l.t.Errorf("%s lacks %q: %s", request, text, body)
	}
}

func (l leaver) removal() string { return "POST /members/" + l.member.person + "/removal" }

func (l leaver) returns() {
	l.member.succeeds("POST /api/v1/me/memberships", object{"code": l.operator.invite("lea", object{"role": "owner"})})
}

func TestNothingRevivesWhenALeaverReturns(t *testing.T) {
	l := newLeaver(t, object{"role": "owner"})
	l.member.succeeds("POST /commands", object{"type": l.name, "name": "close"})
	l.shows("GET /members/"+l.member.person+"/belongings", `"queue:commands"`)
	l.operator.isWarned("DELETE /members/"+l.member.person, nil, "wall")
	l.returns()
	l.expect(!l.opens(l.link), "the link stays ended")
	l.expect(l.join(l.invitation, "friend") == nil, "the invitation stays ended")
	l.shows("GET /commands", `"status":"cancelled"`)
	l.shows("GET /routes/copy", "no longer belongs")
	l.operator.isRefused("POST /automations/shop/run", nil, "its owner was removed")
	l.shows("GET /members/"+l.member.person+"/belongings", `"items":[]`)
}

func TestEndingDeletesAllThatALeaverOwns(t *testing.T) {
	l := newLeaver(t, object{"role": "owner"})
	l.operator.succeeds(l.removal(), object{"default": "end"})
	l.expect(!l.opens(l.link), "the link has ended")
	l.operator.isRefused("GET /routes/copy", nil, "not found")
	l.operator.isRefused("GET /automations/shop", nil, "not found")
}

func TestHandOverKeepsThingsRunning(t *testing.T) {
	l := newLeaver(t, object{"role": "owner"})
	var result struct {
		Items []struct{ Kind, Token string }
	}
	require.OK(t, json.Unmarshal([]byte(l.operator.succeeds(l.removal(), object{"default": "hand_over", "new_tokens": true}).body), &result))
	renewed := ""
	for _, item := range result.Items {
		if item.Kind == "link" {
			renewed = l.pathOf(item.Token)
		}
	}
	l.expect(l.opens(renewed) && !l.opens(l.link), "only the new address opens")
	l.expect(!strings.Contains(l.operator.succeeds("GET /routes/copy", nil).body, "denied"), "the route runs")
	l.operator.succeeds("POST /automations/shop/run", nil)
}

func TestHandOverGainsNoDevices(t *testing.T) {
	l := newLeaver(t, limitedTo(nil, "shop"))
	l.operator.isRefused(l.removal(), object{"default": "hand_over"}, "knows the secret of")
	l.operator.succeeds(l.removal(), object{"default": "hand_over", "keep_tokens": true})
	nobody := &account{site: l.site}
	l.expect(l.opens(l.link+"?device=shop:shop"), "the link shows what it did")
	l.expect(!strings.Contains(l.send(nobody.newRequest("GET", l.link, nil)).body, "shop:far"), "the link offers no other device")
	l.expect(!l.opens(l.link+"?device=shop:far"), "the link shows no other device")
	route := l.operator.succeeds("GET /routes/copy", nil)
	l.expect(!strings.Contains(route.body, "denied"), "the route runs")
	l.shows("GET /routes/copy", `"groups":["shop"]`)
}

func TestListsShowThatAnOwnerHasLapsed(t *testing.T) {
	l := newLeaver(t, object{"role": "owner"})
	key := l.keyIn(l.member.succeeds("POST /apps", object{"name": "exporter"}))
	l.operator.isWarned("PATCH /members/"+l.member.person, object{"disabled": true}, "exporter")
	for _, list := range []string{"/apps", l.board + "/links", "/routes"} {
		l.shows("GET "+list, "its owner is suspended")
	}
	l.shows("GET /automations", "its owner was removed or disabled")
	key.isRefused("GET /devices", nil, "its owner is suspended")
	key.token = "wrong"
	key.isRefused("GET /devices", nil, "the API key or its token is wrong")
	l.operator.succeeds("PATCH /members/"+l.member.person, object{"disabled": false})
	l.expect(l.opens(l.link), "the link opens after the suspension")
}

func TestConsoleRemovesALeaverInOneStep(t *testing.T) {
	t.Parallel()
	s, owner := newCustomerSite(t)
	member := s.join(owner.invite("lea", object{"role": "manager"}), "lea")
	key := s.keyIn(member.succeeds("POST /apps", object{"name": "exporter"}))
	path := "/members/" + member.person + "/removal"
	if page := owner.submit(path, url.Values{"org": {s.org}}); page.ok() || !strings.Contains(page.body, "Take it over, with a new token") {
		t.Errorf("without a choice: %d %s", page.status, page.body)
	}
	page := owner.submit(path, url.Values{"org": {s.org}, "item key:" + key.key: {"renew"}})
	if page.status != http.StatusOK || !strings.Contains(page.body, "it is shown only once") {
		t.Errorf("%d %s", page.status, page.body)
	}
	key.isRefused("GET /devices", nil, "wrong")
}
