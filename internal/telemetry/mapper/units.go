package mapper

import (
	"github.com/keepmq/keepmq/internal/base/safetext"
	"github.com/keepmq/keepmq/internal/telemetry/payload"
	"github.com/keepmq/keepmq/internal/telemetry/reading"
)

// maxUnitChannels bounds the units that are remembered of one device.
const maxUnitChannels = 2000

// announcedUnits has the units that decoders have announced, by device and channel. A device may not exist yet.
type announcedUnits map[deviceKey]map[string]string

// add remembers some units of a device, unless it is a new one and there are as many as room allows.
func (all announcedUnits) add(key deviceKey, units map[string]string, room *payload.Room) {
	if len(units) == 0 {
		return
	}
	known := all[key]
	if known == nil {
		if len(all) >= room.Devices() || len(key.name) > reading.MaxName {
			return
		}
		known = map[string]string{}
		all[key] = known
	}
	for channel, unit := range units {
		fits := len(channel) <= reading.MaxName && len(unit) <= reading.MaxUnit
		if fits && (len(known) < maxUnitChannels || known[channel] != "") {
			known[channel] = safetext.Mask(unit)
		}
	}
}
