package history

import (
	"net/http"
	"os"
	"path/filepath"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/test/framework/fixture"
)

// The server is killed while it registers three times as many devices as a type does by default.
func TestMappedDevicesSurviveKills(t *testing.T) {
	t.Parallel()
	d := fixture.New(t, filepath.Join(t.TempDir(), "data"))
	d.Keepmq("up to 3000", "type", "create", "meter", "--events", "site/{device}/data", "--register", "3000")
	var acked []int
	for round := range 3 {
		acked = append(acked, d.SendMeters(round*1000, round*1000+1000)...)
		d.Server.Kill()
		d.Start()
	}
	if len(acked) != 3000 {
		t.Fatalf("%d messages were acknowledged", len(acked))
	}
	d.HasMeters(acked)
	d.SendMeters(3000, 3001)
	d.Await("the limit is reported", func() bool { return d.Told("registers no more than 3000") })

	place := filepath.Join(d.Home, "backup")
	require.OK(t, os.Mkdir(place, 0o700))
	d.Keepmq("Public key", "backup", "key")
	d.Keepmq("", "backup", "create", "--to", place)
	restored := d.Restored(place, nil)
	restored.Keepmq("Events", "type", "set", "meter", "--register", "4000")
	restored.HasMeters(append(acked[:50], restored.SendMeters(3001, 3010)...))
}

// A device that sleeps for hours is not offline because the server has restarted.
func TestSleepingDeviceStaysOnline(t *testing.T) {
	t.Parallel()
	d := fixture.New(t, filepath.Join(t.TempDir(), "data"))
	d.Keepmq("Events", "type", "create", "meter", "--events", "site/{device}/data", "--offline-after", "25h")
	isOnline := func(id string) bool {
		var connection struct{ Connected bool }
		err := d.API.Do(http.MethodGet, "/orgs/plain1/devices/meter/"+id+"/connection", nil, &connection)
		return err == nil && connection.Connected
	}
	d.SendMeters(1, 2)
	d.Await("m1 is online", func() bool { return isOnline("m1") })
	d.Server.Stop()
	d.Start()
	d.SendMeters(2, 3)
	d.Await("m2 is online", func() bool { return isOnline("m2") })
	if !isOnline("m1") {
		t.Error("m1 is offline")
	}
}

// On a full disk, a new device's message is either refused or becomes a device with a reading.
func TestMappedDevicesOnAFullDisk(t *testing.T) {
	t.Parallel()
	data := fixture.RAMDisk(t, 400)
	d := fixture.New(t, data)
	d.Keepmq("Events", "type", "create", "meter", "--events", "site/{device}/data")
	acked := d.SendMeters(0, 20)
	free := fixture.Fill(t, filepath.Dir(data)+"/.", 0)
	acked = append(acked, d.SendMeters(20, 60)...)
	d.Server.Kill()
	free()
	d.Start()
	d.HasMeters(append(acked, d.SendMeters(60, 70)...))
}
