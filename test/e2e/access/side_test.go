package access

import (
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/iam/rbac"
)

func TestCustomerSeesOnlyItsOwnAccounts(t *testing.T) {
	t.Parallel()
	s, owner := newCustomerSite(t)
	paths := map[string][]string{} // of each side's accounts
	for side, groups := range map[string][]string{"own": {"north"}, "other": {"south"}, "both": {"north", "south"}, "none": {}} {
		name := side + "-side"
		owner.succeeds("PUT /teams/"+name, limitedTo(nil, groups...))
		owner.succeeds("PUT /services/"+name, limitedTo(nil, groups...))
		key := s.keyIn(owner.succeeds("POST /apps", limitedTo(object{"name": name}, groups...)))
		throughTeam := limitedTo(object{"teams": []string{name}})
		member := s.join(owner.invite(name, throughTeam), name)
		invitation := owner.succeeds("POST /invitations", throughTeam).text("id")
		paths[side] = []string{"/invitations/" + invitation, "/members/" + member.person, "/apps/" + key.key, "/services/" + name, "/teams/" + name}
	}
	north := s.newAccount("manager", "owner", rbac.Rights{Limited: true, Groups: []string{"north"}})
	lists := []string{"/api/v0002/authorization/users", "/api/v0002/authorization/apikeys"}
	for _, path := range []string{"/members", "/teams", "/services", "/apps", "/invitations"} {
		lists = append(lists, s.path(path))
	}
	for _, page := range []string{"/members", "/teams", "/keys", "/roles/named/owner"} {
		lists = append(lists, page+"?org="+s.org)
	}
	for _, list := range lists {
		body := s.send(north.newRequest("GET", list, nil)).body
		for side := range paths {
			if listed := strings.Contains(body, side+"-side"); listed != (side == "own") {
				t.Errorf("%s lists the side %q: %v", list, side, listed)
			}
		}
	}

	page := s.send(owner.newRequest("GET", "/members?org="+s.org, nil)).body
	s.expect(strings.Contains(page, "groups: none; teams: other-side"), "invitations show their groups and teams")

	// Whoever gets into an account without groups would share those that the owner gives it next.
	north.isRefused("POST "+paths["none"][2]+"/token", object{}, "not found")
	north.isRefused("POST /invitations", limitedTo(object{"email": "x@example.com", "teams": []string{"none-side"}}), "not found")
	north.isRefused("PUT /teams/none-side", limitedTo(nil, "north"), "you can manage only")
	north.isRefused("PATCH /teams/own-side/members", object{"add": []string{strings.TrimPrefix(paths["other"][1], "/members/")}}, "not found")
	for side, accounts := range paths {
		for _, path := range accounts {
			s.expect(side == "own" || !north.try("GET "+path, nil).ok(), path+" is hidden")
			s.expect(north.try("DELETE "+path, nil).ok() == (side == "own"), "only its own side deletes "+path)
		}
	}
}

func TestInvitationEndsWithItsKeyOrGateway(t *testing.T) {
	t.Parallel()
	s, owner, north := newGatewaySite(t)
	early, late := north.invite("early", limitedTo(nil, "north")), north.invite("late", limitedTo(nil, "north"))
	s.expect(s.join(early, "Early").sees("pump:a"), "a key's invitation works")
	owner.succeeds("PATCH /apps/"+north.key, object{"disabled": true})
	s.expect(s.join(late, "Late") == nil, "it ends with the key's rights")
	owner.isWarned("DELETE /apps/"+north.key, nil, "(1) are withdrawn")

	code := owner.invite("guest", limitedTo(nil, "gw_def_res_grp:"+s.org+":hub:h"))
	owner.isWarned("DELETE /devices/hub/h", nil, "invitations")
	s.createDeviceOf("south", "hub:h")
	s.expect(s.join(code, "Guest") == nil, "an invitation to a gateway's group ends with the gateway")
}
