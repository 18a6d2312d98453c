package configuration

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

const contactsFile = `groups:
  - id: hamburg

history:
  enabled: true

contacts:
  - name: bot
    address: "42"
    format: telegram
    gets: named
    token:
      env: CONTACT_BOT_TOKEN
    url: https://PEER
  - name: desk
    address: desk@example.com
    format: email
    groups:
      - hamburg

webhooks:
  - name: hook
    url: https://PEER
    choice:
      gets: alarms
      groups:
        - hamburg

alarm_rules:
  - name: warm
    channel: celsius
    above: 8
    escalate:
      - after_seconds: 900
        notify: bot
    notify:
      - desk
      - hook

mutes:
  - group: hamburg
    rule: warm
    until: "END"
`

func TestContactsAndMutes(t *testing.T) {
	t.Parallel()
	x := newTeam(t)
	x.Org = "cold01"
	x.API.Call("POST", "/orgs", map[string]string{"id": x.Org, "profile": "iot-2"}, nil)
	x.Env = append(x.Env, "CONTACT_BOT_TOKEN=123456:hunter-token-of-the-test-bot")
	file := strings.NewReplacer("PEER", x.peer, "END", time.Now().Add(time.Hour).UTC().Format(time.RFC3339)).Replace(contactsFile)
	x.write(strings.Replace(file, "notify: bot", "notify: bto", 1))
	x.Typed("diff -f fleet.yaml", `"bto", which is no contact`)
	x.write(file + "  - {until: 2020-01-01T00:00:00+01:00, rule: gone}\n")
	x.run("apply -f fleet.yaml", success, "")
	x.wantDump(file)
	x.run("contact disable desk", success, "disabled")
	x.run("diff -f fleet.yaml", success, "")

	x.File("old.yaml", "webhooks: [{name: hook, severity: high, url: 'https://"+x.peer+"'}]")
	x.run("apply -f old.yaml", success, "")
	x.run("contact show hook", success, "alarms, from high, group hamburg")

	x.run("org export -o cold.zip", success, "")
	x.run("org import cold.zip --id copy01", success, `(?s)Enable the contacts \(1\).*contacts.jsonl \(1\).*rules that name contacts \(1\)`)
	x.run("contact list --org copy01", success, `desk .* group hamburg +disabled\nhook .* group hamburg +disabled`)
	x.run("alarm rule show warm --org copy01", success, `"bot" does not exist`)
	x.run("alarm mutes --org copy01", success, "hamburg +warm")

	for _, limit := range []string{"\n    groups:\n      - hamburg", "\n      groups:\n        - hamburg"} {
		x.write(strings.Replace(file, limit, "", 1))
		x.run("apply -f fleet.yaml", failure, "groups is missing, which would lift its limit")
	}
	widen := strings.NewReplacer("    gets: named\n", "", "    groups:\n      - hamburg\n", "    groups: []\n",
		"gets: alarms\n      groups:\n        - hamburg", "gets: all\n      groups: []")
	x.write(widen.Replace(file))
	x.run("apply -f fleet.yaml", success, "")
	x.run("contact list", success, `bot .* alarms +\w+\ndesk .* alarms +disabled\nhook .* all +\w+\n`)

	// The rule and its contact are further apart than a dry run looks back by itself.
	many := []string{"alarm_rules: [{name: cold, channel: celsius, below: 0, notify: [c0, c59]}]", "contacts:"}
	for i := range 60 {
		many = append(many, fmt.Sprintf("- {name: c%d, address: desk@example.com}", i))
	}
	for _, text := range []string{strings.Join(many, "\n"), "types: []"} {
		x.write(text)
		x.run("apply -f fleet.yaml --prune", success, "")
	}
	x.wantDump("history:\n  enabled: true\n")
}

// https://github.com/Kong/deck/issues/698
func TestRenameOfWhatOthersName(t *testing.T) {
	t.Parallel()
	x := newTeam(t)
	const file = `history: {enabled: true}
dashboards: [{name: BOARD, panels: [{kind: gauge, min: 0, max: 9, sources: [{channel: bar}]}]}]
webhooks: [{name: PAGER, url: {env: WEBHOOK_ON_CALL_URL}}]
contacts: [{name: MAIL, address: boss@example.com}, {name: desk, address: desk@example.com}]
alarm_rules: [{name: high, channel: bar, above: LIMIT, notify: [~hook], escalate: [{after_seconds: 60, notify: ~mail}]}]
automations: [{name: monthly, at: "06:00", monthly: LIMIT, zone: UTC, report: ~board, to: [~mail, desk]}]
`
	version := func(from, to, limit string) *strings.Replacer {
		item := func(name string) string { return to + name + ", renamed_from: " + from + name }
		return strings.NewReplacer("BOARD", item("board"), "PAGER", item("hook"), "MAIL", item("mail"), "~", to, "LIMIT", limit)
	}
	x.apply(version("none-", "a-", "1").Replace(file))

	for _, name := range []string{"board", "hook", "mail"} {
		x.write(version("a-", "z-", "1").Replace(strings.ReplaceAll(file, "~"+name, "a-"+name)))
		x.run("apply -f fleet.yaml", failure, `"a-`+name+`"`)
	}
	x.run("contact list", success, "a-mail")

	x.write(version("a-", "z-", "1").Replace(file))
	x.run("diff -f fleet.yaml", different, "0 to create, 3 to update")
	x.apply(x.Read("fleet.yaml"))
	x.apply(version("z-", "b-", "2").Replace(file)) // the rule and the report change too
	x.run("org dump", success, `(?s)above: 2.*notify: b-mail.*- b-hook.*report: b-board.*- b-mail`)

	x.write(version("b-", "c-", "3").Replace(file))
	x.run("diff -f fleet.yaml", different, "5 to update")
	x.run("dashboard set b-board --name c-board", success, "") // as an apply that is then interrupted
	x.run("apply -f fleet.yaml", success, "Changes made: 4")
}

func TestApplyNotesOnlyWarningsThatRemain(t *testing.T) {
	t.Parallel()
	x := newTeam(t)
	x.write(`history: {enabled: true}
contacts:
  - {name: day, address: day@example.com, rules: [Door]}
  - {name: boss, address: boss@example.com, gets: named}
  - {name: typo, address: typo@example.com, rules: [Dor]}
alarm_rules: [{name: Door, channel: door, equals: open, notify: [boss]}]`)
	out := x.run("apply -f fleet.yaml", success, `contact "typo": there is no alarm rule "Dor"`)
	if strings.Count(out, "no alarm rule") != 1 {
		t.Errorf("some notes are untrue:\n%s", out)
	}
}

func TestItemRenamedByHandStaysPrunable(t *testing.T) {
	t.Parallel()
	x := newTeam(t)
	x.apply("contacts: [{name: cook, address: cook@example.com}, {name: desk, address: desk@example.com}]")
	x.run("contact set cook --name chef", success, "")
	x.File("dump.yaml", x.run("org dump", success, ""))
	x.run("apply -f dump.yaml", success, "Nothing to change")
	x.write(emptyDump)
	x.run("diff -f fleet.yaml", success, "other items came from dump.yaml;")
	x.run("diff --prune -f fleet.yaml", different, `(?s)delete contact "chef".*2 to delete`)
}
