package devices

import (
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	keepmq "github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/internal/mqtt"
	"github.com/keepmq/keepmq/test/framework/fixture"
)

func replyTo(command *mqtt.Publish, payload string) *mqtt.Publish {
	topic := command.Carried.Properties().ResponseTopic.Or("")
	return &mqtt.Publish{PacketID: 8, QoS: 1, Topic: []byte(topic), Payload: []byte(payload), Carried: command.Carried}
}

func TestCommandsSurviveCrashes(t *testing.T) {
	t.Parallel()
	d, usb := fixture.NewFleet(t), t.TempDir()
	d.Typed("command send sensor-1 first", "Status: +queued")
	d.Typed("command send sensor-1 second", "Status: +queued")
	d.Typed("backup key", "Public key")
	d.Typed("backup create --to "+usb, "Last backup")
	d.Server.Kill()
	d.Start()
	unacknowledged := d.NextCommand(d.AwaitingCommands(), "first").Carried.Properties().CorrelationData
	d.Server.Kill()
	d.Start()
	d.Typed("command show "+string(unacknowledged), "(?s)queued.*not yet acknowledged")

	device := d.AwaitingCommands()
	device.Write(replyTo(d.NextCommand(device, "first"), `{"error": "stuck"}`))
	second := d.NextCommand(device, "second")
	device.Write(replyTo(second, "done"))
	d.Await("the reply is stored", func() bool {
		var c keepmq.Command
		d.API.Call(http.MethodGet, "/orgs/"+d.Org+"/commands/"+string(second.Carried.Properties().CorrelationData), nil, &c)
		return c.Status == "succeeded"
	})
	d.Server.Kill()
	d.Start()
	d.Typed("command list sensor-1", "second .* succeeded +done\n.* first .* failed +the device replied: stuck")

	// In the backup, both are still queued. They must not be carried out again.
	d.Typed("restore --org "+d.Org+" --yes --from "+usb, "Restored")
	d.Typed("command list", "(?s)second .* cancelled .*first .* cancelled")
	d.Server.Kill()
	d = d.Restored(usb, nil)
	d.Typed("command send sensor-1 third", "queued")
	d.NextCommand(d.AwaitingCommands(), "third")
}

func TestCommandLineWaitsForReplies(t *testing.T) {
	t.Parallel()
	d := fixture.NewFleet(t)
	d.File("sensor.json", "\ufeff"+`{"commands": [{"name": "stop", "schema": {"properties": {"ramp": {"maximum": 60}}}}]}`+"\r\n")
	d.Typed("type commands set sensor sensor.json", "Commands: +stop")
	d.Typed("type commands show sensor", `"maximum": 60`)
	d.Typed("command send sensor-2 stop", `"sensor-2" not found`)
	d.Typed("command send sensor-1 stpo", "it declares stop")
	d.Typed(`command send sensor-1 stop {"ramp":61}`, "/ramp must be at most 60")
	d.Typed("command send sensor-1 stop --expires 1s --wait", "its status is expired")
	d.Typed("command send sensor-1 stop --wait delivered", "write --wait=delivered")
	d.Typed("command send sensor-1 stop --expires 8d", "from 1s to 7d")
	d.Typed("group create greenhouses", "")
	d.Typed("group add greenhouses sensor:sensor-1", "")

	device := d.AwaitingCommands()
	replied := make(chan struct{})
	go func() {
		defer close(replied)
		for p := device.Next(); p != nil; p = device.Next() {
			if m, ok := p.(*mqtt.Publish); ok {
				device.Write(replyTo(m, string(m.Payload)))
				return
			}
		}
	}()
	d.Typed(`command send --group greenhouses stop {"ramp":5} --expires 2m --wait`, `Status: +succeeded\nReply: +{"ramp":5}\n$`)
	<-replied
	d.Typed("audit list", "command.send")
	d.Typed("type commands delete sensor --yes", "any command")
}

// With a full disk, a command is either refused or kept.
func TestCommandsOnAFullDisk(t *testing.T) {
	t.Parallel()
	data := fixture.RAMDisk(t, 400)
	d := fixture.New(t, data)
	d.Org, d.Initial = d.Server.Org, d.Server.Welcome
	commands := "/orgs/" + d.Org + "/commands"
	free := fixture.Fill(t, filepath.Dir(data)+"/.", 0)
	var queued []string
	for i := range 25 {
		large := keepmq.NewCommand{Devices: []string{"sensor:sensor-1"}, Name: fmt.Sprint("large-", i), Payload: `"` + strings.Repeat("x", 60_000) + `"`}
		if d.API.Do(http.MethodPost, commands, large, nil) == nil {
			queued = append(queued, large.Name)
		}
	}
	d.Server.Kill()
	free()
	d.Start()
	d.API.Call(http.MethodPost, commands, keepmq.NewCommand{Devices: []string{"sensor:sensor-1"}, Name: "last"}, nil)
	device := d.AwaitingCommands()
	for _, name := range append(queued, "last") {
		device.Write(&mqtt.Ack{Type: mqtt.PUBACK, PacketID: d.NextCommand(device, name).PacketID})
	}
}

func TestBroadcastOutlastsACrash(t *testing.T) {
	t.Parallel()
	d := fixture.New(t, t.TempDir()+"/data")
	d.Org, d.Initial = d.Server.Org, d.Server.Welcome
	d.Typed("command send --type sensor late --background --expires 1s --wait", "have confirmed it")
	d.Typed("command send --type sensor reboot --background", "State: +queueing")
	d.Server.Kill()
	d.Start()
	d.NextCommand(d.AwaitingCommands(), "reboot")
	d.Typed("command broadcast list", "1 expired")
}

// With a full disk, a group with a condition and a broadcast to it are each either refused or kept.
func TestGroupsAndBroadcastsOnAFullDisk(t *testing.T) {
	t.Parallel()
	data := fixture.RAMDisk(t, 400)
	d := fixture.New(t, data)
	d.Org, d.Initial = d.Server.Org, d.Server.Welcome
	var groups, commands []string
	createBoth := func(name string) {
		if d.API.Do(http.MethodPost, "/orgs/"+d.Org+"/groups", keepmq.NewGroup{ID: name, Where: `type = "sensor"`}, nil) == nil {
			groups = append(groups, name)
		}
		large := keepmq.NewCommand{Group: "first", Name: name, Payload: `"` + strings.Repeat("x", 60_000) + `"`}
		if d.API.Do(http.MethodPost, "/orgs/"+d.Org+"/command-broadcasts", large, nil) == nil {
			commands = append(commands, name)
		}
	}
	createBoth("first")
	if len(commands) == 0 {
		t.Fatal("the broadcast was refused before the disk was full")
	}
	free := fixture.Fill(t, filepath.Dir(data)+"/.", 0)
	for i := range 10 {
		createBoth(fmt.Sprint("full-", i))
	}
	d.Server.Kill()
	free()
	d.Start()
	for _, name := range groups {
		d.Typed("device list --group "+name, "sensor-1")
	}
	device := d.AwaitingCommands()
	for _, name := range commands {
		device.Write(&mqtt.Ack{Type: mqtt.PUBACK, PacketID: d.NextCommand(device, name).PacketID})
	}
}
