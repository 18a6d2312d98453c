package mapper

import (
	"github.com/keepmq/keepmq/internal/base/safetext"
	"github.com/keepmq/keepmq/internal/telemetry/reading"
)

// maxUnitChannels bounds the units that a Stream remembers of one device.
const maxUnitChannels = 2000

// rememberUnits keeps the units that a decoder announces for a device, which may not exist yet.
func (st *Stream) rememberUnits(key deviceKey, units map[string]string) {
	if len(units) == 0 {
		return
	}
	known := st.units[key]
	if known == nil {
		if len(st.units) >= st.router.room.Devices() || len(key.name) > reading.MaxName {
			return
		}
		known = map[string]string{}
		st.units[key] = known
	}
	for channel, unit := range units {
		fits := len(channel) <= reading.MaxName && len(unit) <= reading.MaxUnit
		if fits && (len(known) < maxUnitChannels || known[channel] != "") {
			known[channel] = safetext.Mask(unit)
		}
	}
}

// addUnits gives an event the announced units of its channels. Each unit costs the history a
// write, so one that has not changed is repeated only now and then.
func (st *Stream) addUnits(d *device, e *reading.Event, now int64) {
	announced := st.units[d.key]
	if len(announced) == 0 && (len(e.Units) == 0 || e.IsSeparable()) { // a separable event's channels may yet be renamed
		return
	}
	if d.sentUnits == nil || now-d.sentUnitsAt > repeatUnitsAfter.Milliseconds() {
		d.sentUnits, d.sentUnitsAt = map[string]string{}, now
	}
	var changed map[string]string
	for _, v := range e.Values {
		unit := e.Units[v.Channel]
		if unit == "" {
			unit = announced[v.Channel]
		}
		if unit == "" || d.sentUnits[v.Channel] == unit {
			continue
		}
		if changed == nil {
			changed = map[string]string{}
		}
		changed[v.Channel], d.sentUnits[v.Channel] = unit, unit
	}
	e.Units = changed
}
