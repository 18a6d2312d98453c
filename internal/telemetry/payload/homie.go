package payload

import (
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/mqtt/mapping"
	"github.com/keepmq/keepmq/internal/telemetry/reading"
)

// homieStates says for each state of a device's life cycle whether it is connected.
var homieStates = map[string]Presence{
	"init": Online, "ready": Online, "alert": Online,
	"disconnected": Offline, "lost": Offline, "sleeping": Offline,
}

// homieStats are the units of the readings below $stats.
var homieStats = map[string]string{
	"uptime": "s", "signal": "%", "cputemp": "°C", "cpuload": "%", "battery": "%", "freeheap": "B", "supply": "V",
}

// homieTexts are the datatypes whose values stay texts, whatever they look like.
var homieTexts = []string{"string", "enum", "color", "datetime", "duration"}

// homie reads version 4 of the Homie convention, and what version 3 has in common with it.
type homie struct {
	Config
	texts map[homieProperty]bool
}

type homieProperty struct{ device, channel string }

func newHomie(c Config) Decoder { return &homie{Config: c, texts: map[homieProperty]bool{}} }

// Declares implements Dependent.
func (*homie) Declares(m *Message) bool { return m.Match.Role == mapping.Metadata }

// Decode implements Decoder.
func (d *homie) Decode(m *Message, out *Result) {
	path := strings.TrimPrefix(m.Topic.String(), d.Mapping.Prefix)
	_, path, _ = strings.Cut("/"+path, "/"+m.Match.Device+"/")
	levels, text := strings.Split(path, "/"), bareText(m.Payload)
	u := Update{Device: m.Match.Device}
	b := newBuilder(m)
	switch {
	case u.Device == "5":
		out.Problem("version", 1, "A device uses Homie 5, and the preset reads Homie 4. Set the device to version 4.")
		return
	case path == "$state" && text == "": // the device is removed
		u.Presence = Offline
	case text == "" && d.texts[homieProperty{u.Device, strings.Join(levels, ".")}]:
		b.add(strings.Join(levels, "."), reading.Verbatim("(empty)"), "") // the history stores no empty texts
	case text == "":
		return
	case path == "$state":
		u.Presence = d.presence(text, out)
		b.add("$state", reading.Verbatim(text), "")
	case path == "$name":
		u.Info.Description = text
	case path == "$mac":
		u.Info.SerialNumber = text
	case path == "$fw/name":
		u.Info.Model = text
	case path == "$fw/version":
		u.Info.FirmwareVersion = text
	case len(levels) == 2 && levels[0] == "$stats" && homieStats[levels[1]] != "":
		b.add("$stats."+levels[1], text, homieStats[levels[1]])
	case len(levels) == 3 && levels[2] == "$unit":
		u.Units = map[string]string{levels[0] + "." + levels[1]: text}
	case len(levels) == 3 && levels[2] == "$datatype":
		d.setDatatype(homieProperty{u.Device, levels[0] + "." + levels[1]}, text, out)
	case strings.Contains(path, "$"): // any other attribute
		return
	default:
		channel, v := strings.Join(levels, "."), bareValue(m.Payload)
		if d.texts[homieProperty{u.Device, channel}] {
			v = reading.Verbatim(text)
		}
		b.add(channel, v, "")
		if !m.Replayed { // the values of a lost device are still retained
			u.Presence = Online
		}
	}
	u.Event = b.event()
	out.add(u)
}

func (d *homie) presence(state string, out *Result) Presence {
	presence, known := homieStates[state]
	if !known {
		out.Problem("presence", 0, "A $state is none of init, ready, alert, sleeping, disconnected and lost. Check the device's firmware.")
	}
	if state == "sleeping" && d.Mapping.OfflineAfter > 0 {
		return Unchanged // the type allows for silence
	}
	return presence
}

func (d *homie) setDatatype(p homieProperty, datatype string, out *Result) {
	delete(d.texts, p)
	switch {
	case !slices.Contains(homieTexts, datatype):
	case len(d.texts) >= d.Room.Channels() || len(p.device)+len(p.channel) > reading.MaxName:
		out.tooMany("properties")
	default:
		d.texts[p] = true
	}
}
