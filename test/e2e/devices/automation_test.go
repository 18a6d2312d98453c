package devices

import (
	"encoding/json"
	"strings"
	"testing"

	keepmq "github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/mqtt"
	"github.com/keepmq/keepmq/test/framework/fixture"
)

func TestAutomationOfAnAlarm(t *testing.T) {
	t.Parallel()
	d := fixture.NewFleet(t)
	d.Typed("history enable", "")
	d.Typed("alarm rule create Warm --channel celsius --above 8", "Warm")
	d.Typed(`automation create fan --on-alarm Warm --command fan --payload {"on":true} --until-cleared {"on":false}`, "the alarm's device")
	d.Typed(`automation create lamp --on-alarm Warm --state {"red":true} --device sensor-1`, "sensor:sensor-1")
	d.Send(`{"celsius":9}`)
	d.Server.Kill()
	d.Start()
	device := d.AwaitingCommands()
	if got := d.NextCommand(device, "fan"); string(got.Payload) != `{"on":true}` {
		t.Errorf("the device gets %s", got.Payload)
	}
	d.Typed("automation runs fan", `RESULT\n.*raised sensor:sensor-1 +waiting +1 queued\n$`)
	d.Typed("automation run lamp", "1 set")
	d.Typed("state show sensor-1", "red +true")
	d.Typed("audit list", "automation.run")

	d.Typed("automation set lamp --at 18:00 --days sat --zone Asia/Tokyo", `(Sat \S+ 18:00 \+09:00\n.*){5}`)
	d.Typed("automation set lamp --remove days", "every day at 18:00 Asia/Tokyo")
	d.Typed("automation set lamp --monthly 0", "zero")
	d.Typed("automation set lamp --type sensor --dry-run", "1 device")
	d.Typed("automation pause lamp", "paused")

	backups := t.TempDir()
	d.Typed("backup key", "age1")
	d.Keepmq("Last backup", "backup", "create", "--to", backups)
	restored := d.Restored(backups, nil)
	restored.Typed("automation runs fan", `RESULT\n.*1 cancelled\n$`)
	restored.Typed("automation run lamp", "1 set")
}

func TestAutomationSwitchesOffAfterACrash(t *testing.T) {
	t.Parallel()
	d := fixture.NewFleet(t)
	d.Typed("history enable", "")
	d.Typed("alarm rule create Warm --channel celsius --above 8", "Warm")
	d.Typed("group create horns", "horns")
	d.Typed("group add horns sensor:sensor-1", "")
	d.Typed("automation create horn --on-alarm Warm --command horn --payload 1 --until-cleared 0 --group horns", "group horns")
	d.Typed("automation run horn", "1 queued")
	d.Typed("group remove horns sensor:sensor-1", "")
	d.Server.Kill()
	d.Start()
	device := d.AwaitingCommands()
	first := d.NextCommand(device, "horn")
	if string(first.Payload) != "1" {
		t.Errorf("the horn gets %s first", first.Payload)
	}
	device.Write(&mqtt.Ack{Type: mqtt.PUBACK, PacketID: first.PacketID})
	d.File("org.yaml", `automations: [{name: horn, on_alarm: Warm, command: horn, payload: "1", until_cleared: "2", group: horns}]`)
	d.Typed("diff -f org.yaml", "1 to update")
	d.Typed("automation runs horn", `RESULT\n.*\n$`)
	d.Typed("automation delete horn --yes", "switches off the devices")
	if got := d.NextCommand(device, "horn"); string(got.Payload) != "0" {
		t.Errorf("the horn gets %s last", got.Payload)
	}
}

func TestAutomationsInFiles(t *testing.T) {
	t.Parallel()
	d := fixture.NewFleet(t)
	d.Typed("history enable", "")
	const file = `
automations:
  - {name: lights, at: "18:00", zone: UTC, state: {"on": true}, group: yard}
  - {name: fan, on_alarm: Warm, command: fan, payload: '{"on": true}', until_cleared: stop}
  - {name: monthly, at: "06:00", monthly: 1, zone: UTC, report: Use, to: [accounting]}
  - {name: past, at: "06:00", once: "2020-01-01", zone: UTC, command: party, group: yard}
groups: [{id: yard}]
alarm_rules: [{name: Warm, channel: celsius, above: 8}]
contacts: [{name: accounting, address: accounting@example.com}]
dashboards: [{name: Use, panels: [{kind: consumption, sources: [{channel: kwh}]}]}]
`
	d.File("wrong.yaml", strings.Replace(file, "on_alarm: Warm", "on_alarm: Cold", 1))
	d.Typed("diff -f wrong.yaml", `no alarm rule "Cold"`)
	d.File("org.yaml", file)
	d.Typed("diff -f org.yaml", "7 to create")
	d.Typed("apply -f org.yaml --yes", "monthly")
	d.Typed("diff -f org.yaml", "No differences")
	dump, err := d.Command("org", "dump").Output()
	require.OK(t, err)
	d.File("dump.yaml", string(dump))
	d.Typed("automation delete fan --yes", "fan")
	d.Typed("automation set lights --at 17:00", "17:00")
	d.Typed("diff -f dump.yaml", "1 to create, 1 to update")
	d.Typed("apply -f dump.yaml --yes", "fan")
	d.Typed("diff -f org.yaml", "No differences")
	d.Typed("org export "+d.Org+" --out all.zip", "Exported")
	d.Typed("org import all.zip --id copy01 --name Copy", "Resume the automations")
	d.Typed("automation list --org copy01", "(.* paused .*\n){3}")
}

func TestContainmentStopsAutomations(t *testing.T) {
	t.Parallel()
	d := fixture.NewFleet(t)
	out, err := d.Command("app", "create", "thief", "--json").Output()
	require.OK(t, err)
	var app keepmq.AppWithToken
	require.OK(t, json.Unmarshal(out, &app))
	_, err = d.ClientOf(app).CreateAutomation(t.Context(), d.Org, keepmq.NewAutomation{Name: "door", At: "03:00", Zone: "UTC", Command: "open", Type: "sensor"})
	require.OK(t, err)
	d.Typed("incident open Stolen --credential application:"+app.Key, "Stolen")
	d.Typed("incident contain --yes", "automation")
	d.Typed("automation show door", "paused\n.*incident")
	d.File("org.yaml", `automations: [{name: door, at: "03:00", zone: UTC, command: open, type: sensor, paused: false}]`)
	d.Typed("diff -f org.yaml", "resume it by hand")
	d.Typed("automation run door", "its owner")
}

func TestAutomationOnAFullDisk(t *testing.T) {
	t.Parallel()
	if !fixture.IsRoot(t) {
		return
	}
	d := fixture.New(t, fixture.RAMDisk(t, 220))
	d.Org = d.Server.Org
	d.Typed("automation create on --once 2099-01-01 --at 18:00 --zone UTC --command on --type sensor", "active")
	free := fixture.Fill(t, d.Dir, 0)
	accepted := d.Command("automation", "run", "on").Run() == nil
	d.Typed("automation disable on", "paused")
	free()
	d.Server.Kill()
	d.Start()
	d.Typed("automation show on", "paused")
	if accepted {
		d.Typed("automation runs on", `RESULT\n.*1 queued\n$`)
	}
}
