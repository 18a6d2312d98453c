package simulate

import (
	"fmt"
	"hash/fnv"
	"time"

	"github.com/keepmq/keepmq/client"
)

// The fleet belongs to a made-up food distributor with six depots.

// A site is a depot. Its devices form a resource group.
type site struct {
	group, city string
	position
}

type position struct{ latitude, longitude float64 }

var sites = []site{
	{"hamburg", "Hamburg", position{53.528, 10.031}},
	{"bremen", "Bremen", position{53.108, 8.752}},
	{"berlin", "Berlin", position{52.538, 13.322}},
	{"leipzig", "Leipzig", position{51.391, 12.283}},
	{"cologne", "Cologne", position{50.915, 6.961}},
	{"munich", "Munich", position{48.119, 11.551}},
}

// A deviceType is a kind of device, and how its readings come about.
type deviceType struct {
	id, description     string
	prefix              string // of its devices' ids
	count               int
	manufacturer, model string
	firmware            []string
	purposes            []string // the devices' descriptions, in turn
	channels            []channel
	read                func(d *device, t time.Time) reading
}

// A channel is how one field of a type's events is shown.
type channel = client.ChannelDisplay

// A reading is one event. Its values are float64, bool or string.
type reading map[string]any

var (
	temperature = channel{Channel: "celsius", Label: "Temperature", Unit: "°C", Decimals: new(int64(1))}
	door        = channel{Channel: "door_open", Label: "Door", States: map[string]string{"0": "closed", "1": "open"}}
	compressor  = channel{Channel: "compressor", Label: "Compressor"}
)

const truckType = "truck"

var deviceTypes = []*deviceType{
	{
		id: "coldroom", description: "Cold rooms", prefix: "cold", count: 14, read: readColdRoom,
		manufacturer: "Polarwerk", model: "CR-400", firmware: []string{"2.4.0", "2.4.0", "2.3.1"},
		purposes: []string{"Fruit and vegetables", "Dairy", "Meat and fish"},
		channels: []channel{temperature, {Channel: "humidity", Label: "Humidity", Unit: "%", Decimals: new(int64(0))}, door, compressor},
	},
	{
		id: "freezer", description: "Freezer stores", prefix: "freezer", count: 10, read: readFreezer,
		manufacturer: "Polarwerk", model: "FZ-900", firmware: []string{"2.4.0", "2.3.1"},
		purposes: []string{"Frozen food", "Ice cream"},
		channels: []channel{temperature, door, compressor},
	},
	{
		id: "meter", description: "Electricity meters", prefix: "meter", count: 6, read: readMeter,
		manufacturer: "Voltmann", model: "EM-3P", firmware: []string{"1.8.2"},
		purposes: []string{"Main supply"},
		channels: []channel{
			{Channel: "power", Label: "Power", Unit: "kW", Decimals: new(int64(1))},
			{Channel: "voltage", Label: "Voltage", Unit: "V", Decimals: new(int64(0))},
			{Channel: "outside", Label: "Outside temperature", Unit: "°C", Decimals: new(int64(1))},
		},
	},
	{
		id: truckType, description: "Refrigerated trucks", prefix: "truck", count: 10, read: readTruck,
		manufacturer: "Routewise", model: "TX-2", firmware: []string{"5.1.0", "5.0.7"},
		channels: []channel{
			{Channel: "celsius", Label: "Cargo temperature", Unit: "°C", Decimals: new(int64(1))},
			{Channel: "speed", Label: "Speed", Unit: "km/h", Decimals: new(int64(0))},
			{Channel: "fuel", Label: "Fuel", Unit: "%", Decimals: new(int64(0))},
			door,
		},
	},
}

// A fault is a simulated problem of a device.
type fault uint8

const (
	healthy    fault = iota
	doorStuck        // its door was left open, so it is too warm
	dropsOut         // it loses its connection after its first event, and stays away
	wrongToken       // it was reset some hours ago, and is refused since
)

var faults = map[string]fault{"cold-7": doorStuck, "freezer-9": dropsOut, "truck-8": dropsOut, "cold-12": wrongToken}

// How long before the start of the simulation the faults began.
const (
	doorStuckFor  = 50 * time.Minute
	wrongTokenFor = 5 * time.Hour
)

// alarmRules watch the fleet. Only the room with the open door breaks one.
var alarmRules = []client.AlarmRule{
	{Name: "Cold room too warm", Type: "coldroom", Channel: "celsius", Above: 8, Hysteresis: 0.5, Severity: "high"},
	{Name: "Freezer too warm", Type: "freezer", Channel: "celsius", Above: -12, ForSeconds: 600, Severity: "high"},
	{Name: "Low fuel", Type: truckType, Channel: "fuel", Below: 10, Severity: "low"},
}

// A device is one member of the fleet.
type device struct {
	*deviceType
	name     string
	index    int // within its type, from 0
	home     site
	to       site // of a truck: the other end of its route
	fault    fault
	start    time.Time // of the simulation
	seed     uint64
	clientID string // known once it is registered, as is token
	token    string
}

// newFleet returns the same devices every time.
func newFleet(start time.Time) []*device {
	var fleet []*device
	for _, typ := range deviceTypes {
		for i := range typ.count {
			name := fmt.Sprintf("%s-%d", typ.prefix, i+1)
			hash := fnv.New64a()
			_, _ = hash.Write([]byte(name)) // a hash cannot fail
			fleet = append(fleet, &device{
				deviceType: typ, name: name, index: i, fault: faults[name], start: start, seed: hash.Sum64(),
				home: sites[i%len(sites)], to: sites[(i+2+i/len(sites))%len(sites)],
			})
		}
	}
	return fleet
}

// fullName returns TYPE:ID.
func (d *device) fullName() string { return d.id + ":" + d.name }

func (d *device) info() client.DeviceInfo {
	info := client.DeviceInfo{
		Manufacturer: d.manufacturer, Model: d.model, FirmwareVersion: d.firmware[d.index%len(d.firmware)],
		SerialNumber: fmt.Sprintf("SN%05d", 10000+int(89999*d.random("serial", 0))),
	}
	if d.id == truckType {
		info.Description = d.home.city + " to " + d.to.city
		info.DescriptiveLocation = "Based in " + d.home.city
		return info
	}
	info.Description = d.purposes[d.index/len(sites)] + ", " + d.home.city
	info.DescriptiveLocation = fmt.Sprintf("%s, hall %c", d.home.city, 'A'+d.index/len(sites))
	return info
}

// position returns where the device is at t. Those of one depot stand some metres apart.
func (d *device) position(t time.Time) position {
	if d.id != truckType {
		return position{d.home.latitude + 0.002*d.random("north", 0), d.home.longitude + 0.003*d.random("east", 0)}
	}
	along := d.trip(t).along
	return position{
		round(d.home.latitude+along*(d.to.latitude-d.home.latitude), 5),
		round(d.home.longitude+along*(d.to.longitude-d.home.longitude), 5),
	}
}
