package configuration

import "testing"

func TestAnotherTypeDoesNotLiftAGroup(t *testing.T) {
	t.Parallel()
	x := newTeam(t)
	for _, line := range []string{
		"type create lamp", "type create pump", "group create acme", "automation create night --at 22:00 --zone UTC --command off --type lamp --group acme",
	} {
		x.run(line, success, "")
	}
	x.write(`automations: [{name: night, at: "22:00", zone: UTC, command: "off", type: pump}]`)
	x.run("apply -f fleet.yaml", failure, "group is missing")
}

func TestOnlyEnabledTurnsTheHistoryOff(t *testing.T) {
	t.Parallel()
	x := newTeam(t)
	x.run("history enable", success, "")
	for _, file := range []string{"history: {topics: ['site/#']}", "history: {}"} {
		x.apply(file)
		x.run("org dump", success, "enabled: true")
	}
	x.apply("history: {enabled: false}")
	x.wantDump(emptyDump)
}
