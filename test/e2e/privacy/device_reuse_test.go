package privacy

import (
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/test/framework/fixture"
)

func TestImportKeepsTheReadingsOfDeletedDevicesApart(t *testing.T) {
	t.Parallel()
	d := fixture.NewFleet(t)
	fleet := d.Org
	plantDevice(d)
	d.Typed("device delete sensor:doomed --yes", "Deleted")
	d.Org = "plain1"
	const createType = "type create sensor --events site/{device}/data"
	d.Typed(createType, "Events")
	retain(d, "site/doomed/data", `{"celsius": 77.1237}`)
	d.Recorded("sensor:doomed", "celsius", 1)
	d.Typed("retained delete site/# --yes", "1")
	d.Typed("device delete sensor:doomed --yes", "Deleted")
	d.API.Call(http.MethodDelete, "/orgs/plain1/types/sensor", nil, nil)

	for from, to := range map[string]string{fleet: "copy01", "plain1": "copy02"} {
		d.Typed("org export "+from+" --out "+to+".zip", "Exported")
		d.Typed("org import "+to+".zip --id "+to+" --name "+to, to)
		d.Org = to
		if from == "plain1" {
			d.Typed(createType, "Events")
		}
		apply(d, to, `POST /devices {"type": "sensor", "id": "doomed"}`)
		got := getWith(d, createKey(d, to, `{"role": "owner"}`), "readings/export")
		if !oldData.MatchString(got) || !strings.Contains(got, "sensor:doomed~") || strings.Contains(got, "sensor:doomed,") {
			t.Errorf("the copy of %s has %s", from, got)
		}
	}
}

func retain(d *fixture.Installation, topic, payload string) {
	d.API.Call(http.MethodPost, "/orgs/"+d.Org+"/retained/message", map[string]any{"topic": topic, "qos": 1, "payload": []byte(payload)}, nil)
}

func TestRetainedMessagesDoNotDescribeASuccessor(t *testing.T) {
	t.Parallel()
	d := fixture.New(t, filepath.Join(t.TempDir(), "data"))
	d.Typed("type create plug --preset tasmota", "plug")
	d.Typed("type create ha --preset homeassistant", "ha")
	retain(d, "homeassistant/sensor/p/level/config", `{"stat_t": "tele/p/SENSOR", "dev": {"ids": ["p"], "name": "MarkerName"}}`)
	retain(d, "tele/p/INFO1", `{"Module": "MarkerModel"}`)
	retain(d, "tele/p/SENSOR2", `{"old": 77.1237}`)
	d.Recorded("plug:p", "old", 1)
	d.Typed("device show plug:p", "MarkerModel")
	d.Typed("device delete plug:p --yes", "Deleted")
	d.Typed("device create plug:p", "Token")
	retain(d, "tele/p/SENSOR", `{"level": 1}`)
	d.Recorded("plug:p", "level", 1)
	apply(d, d.Org, `POST /groups {"id": "hall"}
		PATCH /groups/hall/devices {"add": [{"type": "plug", "id": "p"}]}`)
	hall := createKey(d, d.Org, `{"role": "manager", "limited": true, "groups": ["hall"]}`)
	d.Server.Kill()
	d.Start() // which replays the retained messages
	retain(d, "tele/p/SENSOR", `{"level": 2}`)
	d.Recorded("plug:p", "level", 2)
	for path, status := range map[string]string{
		"devices/plug/p": "200", "devices/plug/p/connection": "200", "devices/plug/p/desired-state": "200", "readings/export": "200",
		"retained": "200", "retained/message?topic=tele/p/INFO1": "404",
	} {
		if got := getWith(d, hall, path); !strings.HasPrefix(got, status) || oldData.MatchString(got) || strings.Contains(got, "SENSOR2") {
			t.Errorf("%s: %s", path, got)
		}
	}
}
