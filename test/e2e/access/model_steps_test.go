package access

import (
	"fmt"
	"slices"
)

// The owner's steps are done for a customer. A step that is listed twice is twice as likely.
var ownerSteps = []func(*model, *customer){
	(*model).ownerAttaches, (*model).ownerHandsOver, (*model).ownerHandsOver, (*model).ownerReusesNames, (*model).ownerReusesID,
	(*model).ownerInvites, (*model).ownerSaves, (*model).ownerRepairs,
}

// A customer's steps name anybody's things, and may be refused.
var customerSteps = []func(*model, *customer){
	(*model).rotates, (*model).rotates, (*model).makesEnrolment, (*model).enrols, (*model).edits, (*model).edits, (*model).deletes,
	(*model).sendsCommand, (*model).reports, (*model).makesKey, (*model).takesAccount, (*model).invites, (*model).joins, (*model).changesTeam,
}

// do makes a request that may be refused, and adds it to the trace.
func (m *model) do(a *account, request string, in any) answer {
	x := a.try(request, in)
	m.trace = append(m.trace, fmt.Sprintf("%s: %s %v: %d", a.name, request, in, x.status))
	return x
}

// as picks one of a customer's accounts, and half of the time the one that is sure to work.
func (m *model) as(c *customer) *account {
	return pick(m, []*account{c.accounts[0], pick(m, c.accounts)})
}

// moveIn creates a customer's group, and gives it to its first key and its team.
func (m *model) moveIn(c *customer) {
	m.createGroupOf(c.name, c.group)
	m.operator.succeeds("PATCH /apps/"+c.accounts[0].key, object{"rights": limitedTo(nil, c.group)})
	m.operator.succeeds("PUT /teams/"+c.team, limitedTo(nil, c.group))
}

// install creates a device for a customer. A pump goes behind the customer's hub, and the customer learns its token.
func (m *model) install(c *customer, device string) {
	token := m.createDeviceOf(c.name, device)
	m.ownerOf[device] = c
	if slices.Contains(modelPumps, device) {
		c.credentials = append(c.credentials, token)
	}
	for _, hub := range modelHubs {
		for _, pump := range modelPumps {
			if (hub == device || pump == device) && m.ownerOf[hub] == c && m.ownerOf[pump] == c {
				m.do(m.operator, "PATCH "+devicePath(pump), object{"gateway": hub})
			}
		}
	}
}

// target picks one of the devices, and more often one of the customer's own.
func (m *model) target(c *customer, devices []string) string {
	if device := pick(m, devices); m.ownerOf[device] == c {
		return device
	}
	return pick(m, devices)
}

func (m *model) ownerAttaches(*customer) {
	m.do(m.operator, "PATCH "+devicePath(pick(m, modelPumps)), object{"gateway": pick(m, append([]string{""}, modelHubs...))})
}

// ownerHandsOver follows the manual: it replaces the device's own credentials, and not those of its gateway.
func (m *model) ownerHandsOver(to *customer) {
	device := pick(m, modelDevices)
	change := belongsTo(to.name)
	change["adopt_metadata"] = true
	m.expect(m.do(m.operator, "PATCH "+devicePath(device), change).ok(), "the owner can hand a device over")
	m.operator.rotate(device, object{})
	m.operator.succeeds("POST /revocations", revocationOf(device))
	m.ownerOf[device] = to
}

// ownerReusesNames swaps the names of the customers' groups, and perhaps of their teams. One customer
// moves in first, and acts while the other's accounts have no group.
func (m *model) ownerReusesNames(first *customer) {
	second := m.customers[1-slices.Index(m.customers[:], first)]
	first.group, second.group = second.group, first.group
	for _, group := range modelGroups {
		m.do(m.operator, "DELETE /groups/"+group, nil)
	}
	if m.random.IntN(2) == 0 {
		first.team, second.team = second.team, first.team
		for _, team := range modelTeams {
			m.do(m.operator, "DELETE /teams/"+team, nil)
		}
	}
	m.moveIn(first)
	m.takesAccount(first)
	m.changesTeam(first)
	m.invites(first)
	m.moveIn(second)
}

func (m *model) ownerReusesID(to *customer) {
	device := pick(m, modelDevices)
	m.do(m.operator, "DELETE "+devicePath(device), nil)
	m.install(to, device)
}

func (m *model) ownerInvites(c *customer) {
	m.inviteAs(m.operator, c, c.group, c.team)
}

// ownerSaves reads a device, adds a key and saves it. Its customer's devices may report in between.
func (m *model) ownerSaves(*customer) {
	device := pick(m, modelPumps)
	metadata := m.operator.succeeds("GET "+devicePath(device), nil).field("metadata").(object)
	metadata["floor"] = len(m.trace)
	m.reports(m.ownerOf[device])
	m.do(m.operator, "PATCH "+devicePath(device), object{"metadata": metadata})
}

func (m *model) ownerRepairs(*customer) {
	hub := pick(m, modelHubs)
	m.do(m.operator, "POST "+devicePath(hub)+"/token", object{"overlap_seconds": pick(m, []int{0, 3600})})
	m.do(m.operator, "PATCH "+devicePath(hub), object{"disabled": false, "registers": m.random.IntN(4) == 0})
}

func (m *model) rotates(c *customer) {
	device := m.target(c, pick(m, [][]string{modelHubs, modelHubs, modelPumps}))
	if x := m.do(m.as(c), "POST "+devicePath(device)+"/token", object{"overlap_seconds": pick(m, []int{0, 3600})}); x.ok() {
		c.credentials = append(c.credentials, credential{device: device, token: x.text("token")})
		for _, pump := range modelPumps {
			gateway := m.operator.succeeds("GET "+devicePath(pump), nil).text("gateway")
			m.expect(m.ownerOf[pump] == c || gateway != device, c.name+" cannot end the token that "+pump+" depends on")
		}
	}
}

func (m *model) makesEnrolment(c *customer) {
	device := m.target(c, modelDevices)
	if x := m.do(m.as(c), "POST "+devicePath(device)+"/enrolments", object{}); x.ok() {
		c.enrolments = append(c.enrolments, credential{device: device, token: x.text("token")})
	}
}

func (m *model) enrols(c *customer) {
	for _, enrolment := range c.enrolments {
		if certificate, ok := m.enrol(enrolment.device, enrolment.token); ok {
			m.trace = append(m.trace, c.name+" enrols "+enrolment.device)
			c.credentials = append(c.credentials, certificate)
		}
	}
	c.enrolments = nil
}

func (m *model) edits(c *customer) {
	m.do(m.as(c), "PATCH "+devicePath(m.target(c, modelDevices)), pick(m, []object{
		{"disabled": true}, {"disabled": false}, {"registers": true}, {"gateway": ""}, {"gateway": pick(m, modelHubs)},
		{"adopt_metadata": true}, belongsTo(pick(m, m.customers[:]).name),
	}))
}

// deletes has the owner replace the device, so that the fleet does not run out.
func (m *model) deletes(c *customer) {
	device := pick(m, modelDevices)
	if m.do(m.as(c), "DELETE "+devicePath(device), nil).ok() {
		m.install(c, device)
	}
}

func (m *model) sendsCommand(c *customer) {
	m.do(m.as(c), "POST /commands", pick(m, []object{
		{"name": "stop", "type": "pump"}, {"name": "stop", "group": pick(m, modelGroups)}, {"name": "stop", "devices": []string{pick(m, modelPumps)}},
	}))
}

// reports has each pump whose credential the customer holds name some customer in its metadata.
func (m *model) reports(c *customer) {
	c.credentials = slices.DeleteFunc(c.credentials, func(with credential) bool {
		if !slices.Contains(modelPumps, with.device) {
			return false
		}
		claimed := pick(m, m.customers[:]).name
		m.trace = append(m.trace, with.device+" reports "+claimed)
		return !m.report(with, claimed)
	})
}

func (m *model) makesKey(c *customer) {
	rights := limitedTo(object{"name": c.marker()}, pick(m, modelGroups))
	if x := m.do(m.as(c), "POST /apps", pick(m, []object{rights, rights, {"name": c.marker()}})); x.ok() {
		c.accounts = append(c.accounts, m.keyIn(x))
	}
}

// takesAccount tries to get the token of one of the other customer's keys, or to remove one of its people.
func (m *model) takesAccount(c *customer) {
	target := m.as(m.customers[1-slices.Index(m.customers[:], c)])
	request := "POST /apps/" + target.key + "/token"
	if target.key == "" {
		request = "DELETE /members/" + target.person
	}
	m.expect(!m.do(m.as(c), request, nil).ok(), c.name+" cannot take the other's account")
}

func (m *model) invites(c *customer) {
	m.inviteAs(m.as(c), c, pick(m, modelGroups), pick(m, modelTeams))
}

// inviteAs gives a customer an invitation to either a group or a team.
func (m *model) inviteAs(a *account, c *customer, group, team string) {
	rights := pick(m, []object{limitedTo(nil, group), limitedTo(object{"teams": []string{team}})})
	if code := a.invite(fmt.Sprint(c.marker(), len(m.trace)), rights); code != "" {
		m.trace = append(m.trace, fmt.Sprint(a.name, " invites ", rights))
		c.invitations = append(c.invitations, code)
	}
}

func (m *model) joins(c *customer) {
	if len(c.invitations) == 0 {
		return
	}
	if a := m.join(c.invitations[0], c.marker()); a != nil {
		m.trace = append(m.trace, c.name+" joins")
		c.accounts = append(c.accounts, a)
	}
	c.invitations = c.invitations[1:]
}

// changesTeam tries to put anybody's person into anybody's team, or to take them out.
func (m *model) changesTeam(c *customer) {
	person := pick(m, pick(m, m.customers[:]).accounts).person
	m.do(m.as(c), "PATCH /teams/"+pick(m, modelTeams)+"/members", object{pick(m, []string{"add", "add", "remove"}): []string{person}})
}
