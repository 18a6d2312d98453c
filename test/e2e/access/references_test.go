package access

import (
	"fmt"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/operations/catalog"
	"github.com/keepmq/keepmq/internal/storage/resource"
)

// A namesake is a group, a team, a device type and a device that all have one name. The device is in the
// group, and the team reaches it.
type namesake struct {
	*site
	name   string
	device string // NAME:NAME
}

// A grant gives access through one reference to a namesake, and returns a test of whether that access works.
// The test is called at most once, because codes and tokens are used up.
type grant func(n namesake) (works func() bool)

// grants has a case for each resource.Reference. Those of roles return no test, because a role in use cannot be deleted.
var grants = map[string]grant{
	"resource_group_holder.group_id": func(n namesake) func() bool {
		key := n.keyFor(n.name)
		return func() bool { return key.sees(n.device) }
	},
	"gateway_credential_group.group_id": func(n namesake) func() bool {
		n.createDeviceOf(n.name, "hub:"+n.name)
		n.operator.succeeds("PATCH "+devicePath(n.device), object{"gateway": "hub:" + n.name})
		hub := n.keyFor(n.name).rotate("hub:"+n.name, object{})
		return func() bool { return n.actsFor(hub, n.device) }
	},
	"invitation.group_ids": func(n namesake) func() bool { return n.invitation(limitedTo(nil, "north", n.name)) },
	"invitation.teams":     func(n namesake) func() bool { return n.invitation(n.inTeam()) },
	"team_member.team": func(n namesake) func() bool {
		member := n.join(n.operator.invite(n.name, n.inTeam()), n.name)
		return func() bool { return member.sees(n.device) }
	},
	"dashboard_group.group_id": func(n namesake) func() bool {
		path := n.dashboard(object{"audience": "groups", "groups": []string{n.name}})
		return func() bool { return n.keyFor(n.name).try("GET "+path, nil).ok() }
	},
	"handover_group.group_id": func(n namesake) func() bool {
		former, yesterday := "of-"+n.name+":meter", time.Now().Add(-24*time.Hour).UnixMilli()
		n.operator.succeeds("POST /types", object{"id": "of-" + n.name})
		n.createDeviceOf(n.name, former)
		n.operator.succeeds("POST /readings", object{"device": former, "channel": "kwh", "times": []int64{yesterday}, "values": []int{4711}})
		n.operator.succeeds("POST "+devicePath(former)+"/handovers", object{"to": "north", "from": []string{n.name}, "metadata": object{"customer": "north"}})
		return func() bool {
			return strings.Contains(n.keyFor(n.name).try("GET /readings/export?since=2020-01-01T00:00:00Z", nil).body, "4711")
		}
	},
	"dashboard_link.group_id":     func(n namesake) func() bool { return n.link(object{"group": n.name}) },
	"dashboard_link.device":       func(n namesake) func() bool { return n.link(object{"device": n.device}) },
	"artifact_token.device_group": func(n namesake) func() bool { return n.gatewayToken("group") },
	"artifact_token.device_type":  func(n namesake) func() bool { return n.gatewayToken("device_type") },
	"enrolment.device": func(n namesake) func() bool {
		return n.enrolment(n.device, n.operator.succeeds("POST "+devicePath(n.device)+"/enrolments", object{}))
	},
	"enrolment_batch.types": func(n namesake) func() bool {
		return n.enrolment(n.name+":new", n.operator.succeeds("POST /enrolments", object{"types": []string{n.name}, "devices": 1}))
	},
	"state_group_default.id": func(n namesake) func() bool {
		n.operator.succeeds("PATCH /groups/"+n.name+"/desired-state", object{"desired": object{"password": "kettle"}})
		return func() bool {
			return strings.Contains(n.operator.try("GET "+devicePath(n.device)+"/desired-state", nil).body, "kettle")
		}
	},
	"edge_fleet.settings": func(n namesake) func() bool {
		n.operator.succeeds("PUT /edge-fleets/"+n.name, object{"group": n.name, "text": edgeText})
		return func() bool { return n.keyFor(n.name).try("GET /edge-fleets/"+n.name, nil).ok() }
	},
	"application.role":     giveRole("POST /apps"),
	"team.role":            giveRole("PUT /teams/with-role"),
	"service_account.role": giveRole("PUT /services/with-role"),
	"invitation.role": func(n namesake) func() bool {
		n.operator.invite(n.name, object{"role": n.name})
		return nil
	},
	"member.role": func(n namesake) func() bool {
		n.join(n.operator.invite(n.name, object{"role": n.name}), n.name)
		return nil
	},
	"sign_in_provider.roles": func(n namesake) func() bool {
		roles := []object{{"group": "staff", "role": n.name}}
		n.operator.succeeds("PUT /sign-in-providers/"+n.name, object{"issuer": n.hooks.URL, "client_id": "keepmq", "roles": roles, "disabled": true})
		return nil
	},
}

func TestAccessEndsWithWhatItNames(t *testing.T) {
	t.Parallel()
	s, owner := newCustomerSite(t)
	var references []resource.Reference
	for _, r := range catalog.Resources {
		references = append(references, r.References...)
	}
	references = slices.DeleteFunc(references, func(r resource.Reference) bool { return r.Harmless != "" })
	s.expect(len(references) >= len(grants), "each case has a declaration")
	for i, reference := range references {
		give := grants[reference.Column]
		if give == nil {
			t.Errorf("%s has no case; add one to grants", reference.Column)
			continue
		}
		reused := s.newNamesake(fmt.Sprint("reused-", i))
		if reference.To == "role" {
			owner.succeeds("PUT /roles/"+reused.name, object{"permissions": []string{"device:read"}})
			give(reused)
			owner.isRefused("DELETE /roles/"+reused.name, nil, "is used by 1 ")
			continue
		}
		works := give(reused)
		control := give(s.newNamesake(fmt.Sprint(reused.name, "-not")))
		reused.replace(reference.To)
		if works() {
			t.Errorf("%s gives access to a later %s of the same name", reference.Column, reference.To)
		}
		if !control() {
			t.Errorf("%s gives no access although its %s is still there", reference.Column, reference.To)
		}
	}
}

func TestDisablingLeavesNoGroupInUse(t *testing.T) {
	t.Parallel()
	s, owner := newCustomerSite(t)
	owner.succeeds("POST /groups", object{"id": "all", "where": "id exists"})
	customer := s.keyFor("all")
	for i, column := range []string{
		"resource_group_holder.group_id", "invitation.group_ids", "dashboard_link.group_id", "artifact_token.device_group",
		"state_group_default.id", "edge_fleet.settings",
	} {
		n := s.newNamesake(fmt.Sprint("group-", i))
		owner.succeeds("DELETE /groups/"+n.name, nil)
		owner.succeeds("POST /groups", object{"id": n.name, "where": fmt.Sprintf("id = %q and disabled = false", n.name)})
		customer.succeeds("PATCH "+devicePath(n.device), object{"disabled": true})
		customer.succeeds("PATCH "+devicePath(n.device), object{"disabled": false})
		grants[column](n)
		customer.isRefused("PATCH "+devicePath(n.device), object{"disabled": true}, "not yours")
	}
}

func (s *site) newNamesake(name string) namesake {
	n := namesake{site: s, name: name, device: name + ":" + name}
	s.operator.succeeds("POST /types", object{"id": name})
	s.createDeviceOf(name, n.device)
	s.createGroupOf(name, name)
	s.operator.succeeds("PUT /teams/"+name, limitedTo(nil, name))
	return n
}

// replace deletes the resource of a kind, and creates another with its name.
func (n namesake) replace(kind string) {
	switch kind {
	case "resource group":
		n.operator.succeeds("DELETE /groups/"+n.name, nil)
		n.createGroupOf(n.name, n.name)
	case "team":
		n.operator.succeeds("DELETE /teams/"+n.name, nil)
		n.operator.succeeds("PUT /teams/"+n.name, limitedTo(nil, n.name))
	case "device":
		n.operator.succeeds("DELETE "+devicePath(n.device), nil)
		n.createDeviceOf(n.name, n.device)
	case "device type":
		n.operator.succeeds("DELETE "+devicePath(n.device), nil)
		n.operator.succeeds("DELETE /types/"+n.name, nil)
		n.operator.succeeds("POST /types", object{"id": n.name})
		n.createDeviceOf(n.name, n.device)
	default:
		n.t.Fatalf("add a way to replace a %s", kind)
	}
}

func giveRole(request string) grant {
	return func(n namesake) func() bool {
		n.operator.succeeds(request, object{"role": n.name})
		return nil
	}
}

func (n namesake) inTeam() object { return limitedTo(object{"teams": []string{n.name}}) }

func (n namesake) invitation(rights object) func() bool {
	code := n.operator.invite(n.name, rights)
	return func() bool { return n.join(code, n.name).sees(n.device) }
}

func (n namesake) dashboard(sharing object) (path string) {
	return "/dashboards/" + n.operator.succeeds("POST /dashboards", object{"name": n.name, "type": n.name, "sharing": sharing}).text("id")
}

func (n namesake) link(terms object) func() bool {
	address, err := url.Parse(n.operator.succeeds("POST "+n.dashboard(object{"audience": "org"})+"/links", terms).text("url"))
	require.OK(n.t, err)
	nobody := &account{site: n.site}
	return func() bool { return n.send(nobody.newRequest("GET", address.Path, nil)).ok() }
}

func (n namesake) gatewayToken(field string) func() bool {
	token := n.operator.succeeds("POST /artifact-tokens", object{"label": n.name, "gateway": true, field: n.name}).text("token")
	return func() bool { return n.pollsFor(token, n.device) }
}

func (n namesake) enrolment(device string, made answer) func() bool {
	return func() bool {
		_, enrolled := n.enrol(device, made.text("token"))
		return enrolled
	}
}
