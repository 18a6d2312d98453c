package configuration

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"strings"
	"testing"
)

func (x *team) apply(text string) {
	x.T.Helper()
	x.write(text)
	x.run("apply --prune -f fleet.yaml", success, "Changes made|Nothing to change")
	x.run("diff --prune -f fleet.yaml", success, "No differences")
}

func TestEmptyFieldsAndOtherOrganisationsAreMistakes(t *testing.T) {
	t.Parallel()
	x := newTeam(t)
	for file, want := range map[string]string{
		"network: {ranges: [10.0.0.0/8]}":                             "mode is missing",
		"network: {mode: allow, ranges: {env: UNSET}}":                "set the environment variable UNSET",
		"types:\n- id: pump\n  mapping:":                              "3: mapping has no value",
		"groups: [{id: g, where: ''}]":                                "where has no value",
		"alarm_rules: [{name: a, channel: c, above: 1, group: null}]": "group has no value",
		"retention: {raw_days: 5}":                                    "minute_days is missing",
		"groups: [{id: g, renamed_from: f}]":                          "groups cannot be renamed",
		"org: Elsewhere\ntypes: []":                                   `1: this file is for the organisation "Elsewhere"`,
	} {
		x.write(file)
		x.run("apply -f fleet.yaml", failure, want)
	}
	x.Env = append(x.Env, "RANGES=10.0.0.0/8, 127.0.0.0/8", "LIMIT=7.5", "RATE=5")
	x.apply("org: " + x.Org + "\nnetwork: {mode: off, ranges: {env: RANGES}}\nhistory: {enabled: true}\n" +
		"alarm_rules: [{name: a, channel: c, above: {env: LIMIT}}]\ndevice_limits: {client.message_rate: {env: RATE}}")
	x.apply(x.run("org dump", success, `(?s)message_rate: 5.*above: 7.5.*- 10.0.0.0/8\s+- 127.0.0.0/8`))
	x.run("diff -f fleet.yaml", success, `^Organisation ".*" \(`+x.Org+`\) on https://`)
}

func TestTopicsMoveInAnyOrder(t *testing.T) {
	t.Parallel()
	x := newTeam(t)
	random := rand.New(rand.NewPCG(1, 2)) //nolint:gosec // the test must repeat
	for range 8 {                         // each file has three of four types, in any order, and so moves, swaps and prunes topics
		file := "types:\n"
		topics := random.Perm(3)
		for i, typ := range random.Perm(4)[:3] {
			file += fmt.Sprintf("- {id: t%d, mapping: {events: ['site%d/{device}']}}\n", typ, topics[i])
		}
		x.apply(file)
	}
	x.apply("types: [{id: a, mapping: {events: ['a/{device}']}}, {id: b, mapping: {events: ['b/{device}']}}]")
	x.write("types: [{id: a, mapping: {events: ['b/{device}']}}, {id: b, mapping: {events: ['b/{device}', 'c/{device}']}}]")
	x.run("apply -f fleet.yaml", failure, `(?s)overlaps.*nothing was changed`)
}

func TestRenameKeepsLinksAndDiffNamesLosses(t *testing.T) {
	t.Parallel()
	x := newTeam(t)
	const file = "groups: [{id: g, where: 'id = \"%s\"'}]\ndashboards: [{name: %s, panels: []}]"
	x.apply(fmt.Sprintf(file, "a", "Hall"))
	x.run("type create pump --events pump/{device}", success, "")
	x.run("device create pump:a", success, "")
	x.run("team create fitters --role viewer --group g", success, "")
	x.run("dashboard link create Hall --name lobby", success, "")

	x.write(fmt.Sprintf(file, "b", "Plant, renamed_from: Hall"))
	x.run("diff --prune -f fleet.yaml", different, `(?s)pump:a\) would leave.*team "fitters".*0 to create, 2 to update, 0 to delete`)
	x.apply(x.Read("fleet.yaml"))
	x.run("dashboard set Plant --name ByHand", success, "ByHand")
	x.run("diff --prune -f fleet.yaml", different, "0 to create, 1 to update")
	x.apply(fmt.Sprintf(file, "b", "Plant"))
	x.run("dashboard link list Plant", success, "lobby")

	x.write("types: []")
	x.run("apply --dry-run --prune -f fleet.yaml", success, `(?s)1 link would end for good: "lobby".*for good: team "fitters".*2 to delete`)
	x.run("history enable", success, "")
	x.run("alarm rule create Warm --channel c --above 1 --group g", success, "")
	x.run("group delete g -y", success, "")
	x.run("org dump", success, `alarm rule "Warm" refers to group "g", which does not exist`)
}

func TestMeaningsRetentionAndDefaultsInFiles(t *testing.T) {
	t.Parallel()
	x := newTeam(t)
	for _, line := range []string{
		"type create meter", "group create g", "type channel meter kwh --scale 0.001 --unit kWh --decimals 0", "type channel meter door --label Door",
		"history set --raw-days 30 --yes", "state set --type meter serial=18446744073709551615 a.b=<1>", "state set --group g env=prod",
		"org create Production --profile plain --id prod01",
	} {
		x.run(line, success, "")
	}
	x.recordNothing("prod01")
	dump := x.run("org dump", success, `(?s)scale: 0.001.*18446744073709551615.*prod.*raw_days: 30`)
	x.write(dump)
	x.run("diff -f fleet.yaml --org Production", different, "older than 30 days would be deleted")
	if out := x.run("apply -f fleet.yaml --org Production", success, ""); strings.Contains(out, "another form") {
		t.Errorf("the server has stored something else:\n%s", out)
	}
	x.run("org dump --org Production", success, "^"+regexp.QuoteMeta(dump)+"$")

	x.apply("types: [{id: meter}]\ngroups: [{id: g}]\nhistory: {}") // as a file of an earlier release
	x.wantDump(dump)
	x.apply("types: [{id: meter, channels: [], desired_state: {}}]")
	x.run("org dump", success, "^types:\n  - id: meter\n\n")
}

func TestVariableOfADumpDoesNotPassToAnotherItem(t *testing.T) {
	t.Parallel()
	x := newTeam(t)
	owners := map[string]string{} // by variable
	item := regexp.MustCompile(`- name: (.*)\n +url:\n +env: (\w+)`)
	for _, names := range [][]string{{"Офис", "Склад", "on call", "on-call", "Desk"}, {"Склад", "on-call", "Desk"}, {"Архив", "Склад"}} {
		file := "webhooks:"
		for _, name := range names {
			file += "\n- {name: " + name + ", url: {env: WEBHOOK_ON_CALL_URL}}"
		}
		x.apply(file)
		dump := x.run("org dump", success, "")
		found := item.FindAllStringSubmatch(dump, -1)
		if len(found) != len(names) {
			t.Fatalf("want %d variables in:\n%s", len(names), dump)
		}
		for _, match := range found {
			name, variable := match[1], match[2]
			if owner := owners[variable]; owner != "" && owner != name {
				t.Errorf("%s has passed from %s to %s", variable, owner, name)
			}
			owners[variable] = name
		}
	}
	if owners["WEBHOOK_DESK_URL"] != "Desk" {
		t.Errorf("a plain name has no plain variable: %v", owners)
	}
}
