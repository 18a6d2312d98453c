package simulate

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/keepmq/keepmq/client"
)

// MaxMeters is the largest fleet of meters: their IDs have seven digits.
const MaxMeters = 10_000_000

const (
	metersPerGateway = 1000
	meterMaker       = "Simulated" // tells the fleet's devices from those that somebody has added
	importAtOnce     = 250         // devices that fit into one request
)

var regions = []string{"north", "east", "south", "west"}

// Meters is a fleet of any size: electricity meters with five channels each, which report through gateways.
// keepmq simulate --devices runs it, and the benchmarks measure with it.
type Meters struct {
	Org string
	// Config may be changed between calls, for a server that has moved.
	Config Config

	size     int
	gateways []*meterGateway
}

// MeterID returns the ID of a meter. They count from 0.
func MeterID(i int) string { return fmt.Sprintf("m-%07d", i) }

// RegisterMeters creates n meters and their gateways in an empty iot-2 organisation. progress is told how many there are so far.
func RegisterMeters(ctx context.Context, config Config, org string, n int, progress func(int)) (*Meters, error) {
	for _, typ := range []client.NewDeviceType{{ID: "gateway", Class: "Gateway"}, {ID: "meter", Description: "Electricity meter"}} {
		if _, err := config.API.CreateType(ctx, org, typ); err != nil {
			return nil, fmt.Errorf("create type %s: %w", typ.ID, err)
		}
	}
	m := &Meters{Org: org, Config: config, size: n}
	for first := 0; first < n; first += metersPerGateway {
		last := min(first+metersPerGateway, n)
		if err := m.registerGateway(ctx, first, last); err != nil {
			return nil, fmt.Errorf("register meters: %w", err)
		}
		progress(last)
	}
	return m, nil
}

func (m *Meters) registerGateway(ctx context.Context, from, to int) error {
	id := fmt.Sprintf("g-%04d", len(m.gateways))
	gateway := client.NewDevice{Type: "gateway", ID: id, Info: client.DeviceInfo{Manufacturer: meterMaker}}
	made, err := m.Config.API.CreateDevice(ctx, m.Org, gateway)
	if err != nil {
		return err
	}
	m.gateways = append(m.gateways, &meterGateway{clientID: made.ClientID, token: made.Token})
	var meters []client.NewDevice
	for i := from; i < to; i++ {
		info := client.DeviceInfo{Manufacturer: meterMaker, SerialNumber: fmt.Sprintf("SN%08d", int64(i)*7919%100_000_000), FirmwareVersion: "2.4.0"}
		if i%10 == 0 {
			info.FirmwareVersion = "2.3.1"
		}
		metadata := map[string]any{"region": regions[i%len(regions)]}
		meters = append(meters, client.NewDevice{Type: "meter", ID: MeterID(i), Gateway: "gateway:" + id, Info: info, Metadata: metadata})
	}
	for some := range slices.Chunk(meters, importAtOnce) {
		result, err := m.Config.API.ImportDevices(ctx, m.Org, client.DeviceImport{Devices: some, NoScram: true})
		if err != nil {
			return err
		}
		for _, d := range result.Items {
			if d.Result != "created" {
				return fmt.Errorf("%s: %s %s", d.ID, d.Result, d.Problem)
			}
		}
	}
	return nil
}

// MeterRule is the alarm rule of a fleet of meters.
var MeterRule = client.AlarmRule{Name: "Too warm", Type: "meter", Channel: "celsius", Above: 60}

const meterDashboard = `{"name": "Meters", "range": "1h", "sharing": {"audience": "org"}, "panels": [
	{"kind": "value", "title": "Power, all meters", "width": 4, "height": 2, "sources": [{"type": "meter", "channel": "kw", "combine": "sum"}]},
	{"kind": "value", "title": "Warmest meter", "width": 4, "height": 2, "sources": [{"type": "meter", "channel": "celsius", "combine": "max"}]},
	{"kind": "alarms", "title": "Alarms", "width": 4, "height": 2}]}`

// populateWithMeters is populate for a fleet of meters.
func (s *Simulation) populateWithMeters(ctx context.Context) error {
	var err error
	s.meters, err = RegisterMeters(ctx, s.config, s.Org, s.config.Meters, s.config.Progress)
	if err != nil {
		return err
	}
	return s.createRulesAndDashboard(ctx, []client.AlarmRule{MeterRule}, json.RawMessage(meterDashboard))
}
