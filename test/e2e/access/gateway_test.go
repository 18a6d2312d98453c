package access

import (
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/iam/rbac"
)

// newGatewaySite has north's hub:h with north's pump:a behind it, and south's pump:b. It returns the owner and a key of north.
func newGatewaySite(t *testing.T) (s *site, owner, north *account) {
	s, owner = newCustomerSite(t)
	s.createDeviceOf("north", "hub:h")
	s.createDeviceOf("north", "pump:a")
	s.createDeviceOf("south", "pump:b")
	owner.succeeds("PATCH /devices/pump/a", attachment)
	return s, owner, s.keyFor("north")
}

var attachment = object{"gateway": "hub:h"}

const (
	limitedCredential = "has a credential from an account"
	edgeText          = "host: false\n"
)

// ThingsBoard's issue 1755 reports such a gateway.
func TestSharedGatewayIsOutOfACustomersControl(t *testing.T) {
	t.Parallel()
	s, owner, north := newGatewaySite(t)
	hub, _ := s.enrol("hub:h", owner.succeeds("POST /devices/hub/h/enrolments", object{}).text("token"))
	connected := s.dial(hub)
	defer connected.Close()
	listed := func() bool { return strings.Contains(north.succeeds("GET /clients", nil).body, "hub:h") }
	require.Eventually(t, timeout, "north sees its hub's connection", listed)
	owner.succeeds("PATCH /devices/pump/b", attachment)
	for request, in := range map[string]any{
		"POST /clients/disconnect":       object{"client_id": "g:" + s.org + ":hub:h"},
		"GET /refusals?who=device:hub:h": nil,
		"POST /devices/hub/h/token":      object{},
		"PATCH /devices/hub/h/token":     object{"expires": time.Now().Add(time.Hour)},
		"POST /devices/hub/h/enrolments": object{},
		"POST /revocations":              revocationOf("hub:h"),
		"PATCH /devices/hub/h":           object{"disabled": true},
		"DELETE /devices/hub/h":          nil,
		"POST /commands":                 object{"devices": []string{"hub:h"}, "name": "write"},
		"POST /requests":                 object{"action": "device/reboot", "devices": []object{{"type": "hub", "id": "h"}}},
		"GET /edge/hub:h?values=true":    nil,
		"POST /edge/hub:h/versions":      object{"text": edgeText},
		"PUT /edge-fleets/own":           object{"group": "north", "text": edgeText},
	} {
		north.isRefused(request, in, "also carries devices outside your groups")
	}
	person := s.newAccount("manager", "owner", rbac.Rights{Limited: true, Groups: []string{"north"}})
	for _, tab := range []string{"", "history", "commands", "state", "activity", "certificates", "diagnostics"} {
		page := s.send(person.newRequest("GET", "/devices/one?type=hub&id=h&org="+s.org+"&show="+tab, nil))
		s.expect(page.ok(), "north still opens the hub's page "+tab)
	}
	north.succeeds("PATCH /devices/hub/h", object{"info": object{"description": "in the cellar"}})
	s.expect(s.actsFor(hub, "pump:b"), "the refusals have left the hub's certificate alone")
}

func TestGatewayStaysWithinTheGroupsOfItsToken(t *testing.T) {
	t.Parallel()
	s, owner, north := newGatewaySite(t)
	token := north.rotate("hub:h", object{})
	owner.isRefused("PATCH /devices/pump/b", attachment, limitedCredential)
	owner.isRefused("PATCH /devices/hub/h", object{"registers": true}, "credential from a limited account")
	owner.isWarned("POST /devices", object{"type": "pump", "id": "c", "gateway": "hub:h"}, limitedCredential)
	owner.isWarned("POST /device-imports", object{"devices": []object{{"type": "pump", "id": "d", "gateway": "hub:h"}}}, limitedCredential)
	s.expect(!s.actsFor(token, "pump:c") && !s.pollsFor(token.token, "pump:c"), "the hub does not act for a new device of nobody")

	hub := s.dial(token)
	defer hub.Close()
	s.expect(hub.actsFor("pump:a") && s.pollsFor(token.token, "pump:a"), "the hub acts for north's pump")
	owner.isWarned("PATCH /devices/pump/a", belongsTo("south"), limitedCredential)
	require.Eventually(t, timeout, "the connected hub loses the pump", func() bool { return !hub.actsFor("pump:a") })
	for _, page := range []string{s.path("/devices/pump/a"), s.path("/devices/hub/h"), "/devices/one?type=pump&id=a&org=" + s.org} {
		s.expect(strings.Contains(s.send(owner.newRequest("GET", page, nil)).body, limitedCredential), page+" says why")
	}

	next := owner.rotate("hub:h", object{"overlap_seconds": 3600})
	s.expect(!s.actsFor(token, "pump:a"), "the limit lasts through an overlap")
	owner.succeeds("DELETE /devices/hub/h/token/before", nil)
	s.expect(s.actsFor(next, "pump:a"), "the limit ends with north's token")
	owner.succeeds("PATCH /devices/pump/b", attachment)
}

func TestConnectedGatewayFollowsAGroupWithoutCondition(t *testing.T) {
	t.Parallel()
	s, owner, _ := newGatewaySite(t)
	pump := object{"type": "pump", "id": "a"}
	owner.succeeds("PATCH /groups/hall/devices", object{"add": []object{pump, {"type": "hub", "id": "h"}}})
	token := s.keyFor("hall").rotate("hub:h", object{})
	hub := s.dial(token)
	defer hub.Close()
	owner.isWarned("PATCH /groups/hall/devices", object{"remove": []object{pump}}, limitedCredential)
	require.Eventually(t, timeout, "the hub loses the pump", func() bool { return !hub.actsFor("pump:a") })
	owner.succeeds("PATCH /groups/hall/devices", object{"add": []object{pump}})
	s.expect(s.actsFor(token, "pump:a"), "the hub has the pump again")
	owner.isWarned("DELETE /groups/hall", nil, "no longer acts for")
}

// pollsFor reports whether a gateway token gets a device's firmware updates.
func (s *site) pollsFor(token, device string) bool {
	nobody := &account{site: s}
	request := nobody.newRequest("GET", "/hawkbit/"+s.org+"/controller/v1/"+device, nil)
	request.Header.Set("Authorization", "GatewayToken "+token)
	return s.send(request).ok()
}

func TestGatewayStaysWithinTheGroupsOfItsCertificate(t *testing.T) {
	t.Parallel()
	s, owner, north := newGatewaySite(t)
	spare := north.succeeds("POST /devices/hub/h/enrolments", object{}).text("token")
	owner.isRefused("PATCH /devices/pump/b", attachment, limitedCredential)
	certificate, _ := s.enrol("hub:h", north.succeeds("POST /devices/hub/h/enrolments", object{}).text("token"))
	s.expect(s.actsFor(certificate, "pump:a"), "the hub acts for north's pump")

	owner.succeeds("PATCH /devices/pump/a", belongsTo("south"))
	owner.isWarned("POST /devices/hub/h/token", object{}, "stays limited")
	token := owner.rotate("hub:h", object{})
	_, enrolled := s.enrol("hub:h", spare)
	s.expect(!enrolled && !s.actsFor(certificate, "pump:a"), "the owner's rotation ends the spare token, and not the limit")
	owner.succeeds("POST /revocations", revocationOf("hub:h"))
	s.expect(s.actsFor(token, "pump:a"), "the limit ends with north's certificate")
}

func TestCustomerMovesNoDeviceOfOtherGroups(t *testing.T) {
	t.Parallel()
	s, owner, north := newGatewaySite(t)
	hub, _ := s.enrol("hub:h", owner.succeeds("POST /devices/hub/h/enrolments", object{}).text("token"))
	const notYours = "a group that is not yours"
	owner.succeeds("POST /groups", object{"id": "workshop", "where": "disabled = true"})
	s.keyFor("workshop")
	north.isRefused("PATCH /devices/pump/a", object{"disabled": true}, notYours)
	owner.succeeds("POST /groups", object{"id": "cellar", "where": `gateway = "hub:h"`})
	north.isRefused("DELETE /devices/hub/h", nil, notYours)
	s.expect(s.actsFor(hub, "pump:a"), "the refused deletion has revoked nothing")
	owner.succeeds("DELETE /groups/cellar", nil)
	s.keyFor("gw_def_res_grp:" + s.org + ":hub:h")
	north.isRefused("PATCH /devices/pump/a", object{"gateway": ""}, notYours)

	north.isRefused("PATCH /devices/hub/h", object{"registers": true}, "would create devices")
	owner.succeeds("PATCH /devices/hub/h", object{"registers": true})
	north.isRefused("POST /devices/hub/h/token", object{}, "registers new devices")
	north.isRefused("POST /device-jobs", object{"action": "lock", "reason": "why", "filter": object{"type": "pump"}}, "limited to resource groups")
	north.isRefused("POST /device-jobs", object{"action": "group", "group": "yard", "filter": object{"type": "pump"}}, "not found")
	owner.isWarned("DELETE /devices/hub/h", nil, "pump:a left the group gw_def_res_grp")
}

func TestCustomerGetsNoCredentialForOthersTopics(t *testing.T) {
	t.Parallel()
	s := newSite(t, "plain")
	s.operator.succeeds("POST /types", object{"id": "pump"})
	s.createGroupOf("north", "north")
	s.createDeviceOf("north", "pump:a")
	north := s.keyFor("north")
	s.operator.succeeds("PATCH /rules", object{"rules": []object{{"action": "receive", "filter": "pumps/#"}}})
	north.isRefused("POST /devices/pump/a/token", object{}, "topics that are not its own")
	north.isRefused("POST /devices/pump/a/enrolments", object{}, "topics that are not its own")
	s.operator.succeeds("PATCH /rules", object{"rules": []object{{"action": "publish", "filter": "pumps/%u/#"}}})
	north.rotate("pump:a", object{})
}

func TestCustomersEnrolmentTokenEndsWhenItsDeviceLeaves(t *testing.T) {
	t.Parallel()
	s, owner, north := newGatewaySite(t)
	ofNorth := north.succeeds("POST /devices/pump/a/enrolments", object{}).text("token")
	ofOwner := owner.succeeds("POST /devices/pump/a/enrolments", object{}).text("token")
	owner.isWarned("PATCH /devices/pump/a", belongsTo("south"), "are withdrawn")
	_, enrolled := s.enrol("pump:a", ofNorth)
	s.expect(!enrolled, "north's token has ended")
	_, enrolled = s.enrol("pump:a", ofOwner)
	s.expect(enrolled, "the owner's token works")
}
