package payload

import (
	"math"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/telemetry/reading"
)

// A birth is what the birth certificate of an edge node or device has declared. It is stored as JSON.
type birth struct {
	Aliases map[uint64]string     `json:"aliases,omitempty"`
	Metrics map[string]metricType `json:"metrics,omitempty"`
	// Since is when these declarations first arrived, in Unix milliseconds. An earlier message used other declarations.
	Since int64 `json:"since"`
	// Session is when the edge node's birth arrived. A device's birth is valid while its Session equals the node's.
	Session int64 `json:"session"`
	// BdSeq pairs an edge node's birth with its death.
	BdSeq *uint64 `json:"bd_seq,omitempty"`
	Dead  bool    `json:"dead,omitempty"`
}

type metricType struct {
	Datatype uint64 `json:"type"`
	Unit     string `json:"unit,omitempty"`
}

// declare notes the names, aliases, types and units of metrics. It reports false if two share an alias.
func (b *birth) declare(prefix string, metrics []metric) bool {
	unique := true
	for _, m := range metrics {
		name := prefix + m.name
		if m.definition || m.name == "" || len(name) > reading.MaxName || !utf8.ValidString(name) {
			continue
		}
		if other, taken := b.Aliases[m.alias]; m.hasAlias && taken && other != name {
			b.Aliases[m.alias], unique = "", false
		} else if m.hasAlias {
			b.Aliases[m.alias] = name
		}
		// One byte too many is enough to have a long unit reported.
		b.Metrics[name] = metricType{m.datatype, m.unit[:min(len(m.unit), reading.MaxUnit+1)]}
		unique = b.declare(name+"/", m.members) && unique
	}
	return unique
}

func (b *birth) size() int {
	if b == nil {
		return 0
	}
	return 1 + len(b.Metrics) + len(b.Aliases)
}

// bdSeq returns the number of an edge node's session, or nil.
func (p *sparkplugPayload) bdSeq() *uint64 {
	for _, m := range p.metrics {
		if m.name == "bdSeq" {
			n := m.value.number
			return &n
		}
	}
	return nil
}

// A metricReader turns the metrics of one message into readings.
type metricReader struct {
	*builder
	birth      *birth // empty if there is no valid one
	info       records.DeviceInfo
	undeclared bool // a metric needs a birth that is missing
}

// read adds metrics. The members of a template inherit its name, time and flags from parent.
func (r *metricReader) read(parent metric, metrics []metric) {
	for _, m := range metrics {
		switch {
		case m.name != "" && parent.name != "":
			m.name = parent.name + "/" + m.name
		case m.name == "" && m.hasAlias:
			m.name = r.birth.Aliases[m.alias]
		}
		if m.timestamp == 0 {
			m.timestamp = parent.timestamp
		}
		m.historical = m.historical || parent.historical
		m.bad = m.bad || parent.bad
		switch {
		case m.name == "":
			r.reportUndeclared()
		case m.definition || m.null || m.transient || isControl(m.name):
		case strings.HasPrefix(m.name, "Properties/"):
			r.describe(m)
		case m.value.id == metricTemplate && len(m.name) <= reading.MaxName:
			r.read(m, m.members)
		case m.bad:
			r.Report("quality", 1, "The metric "+reading.QuoteChannel(m.name)+" is bad or stale, so there is a gap. Check the edge node's connection to its source.")
		case m.value.id != 0:
			r.addMetric(m)
		}
	}
}

func isControl(name string) bool {
	return name == "bdSeq" || strings.HasPrefix(name, "Node Control/") || strings.HasPrefix(name, "Device Control/")
}

func (r *metricReader) reportUndeclared() {
	r.undeclared = true
	r.Report("alias", 1, "A metric has an alias or type that no valid birth has declared. The edge node is asked for a rebirth; check that it may subscribe to its NCMD topic.")
}

func (r *metricReader) describe(m metric) {
	text := string(m.value.bytes)
	if m.value.id != metricString {
		return
	}
	switch strings.TrimPrefix(m.name, "Properties/") {
	case "Hardware Make", "Manufacturer":
		r.info.Manufacturer = text
	case "Hardware Model", "Model":
		r.info.Model = text
	case "FW", "FW Version", "Firmware Version", "Software Version", "sw_version":
		r.info.FirmwareVersion = text
	case "Hardware Version", "hw_version":
		r.info.HardwareVersion = text
	case "Serial Number":
		r.info.SerialNumber = text
	}
}

func (r *metricReader) addMetric(m metric) {
	declared := r.birth.Metrics[m.name]
	if m.datatype == 0 {
		m.datatype = declared.Datatype
	}
	if m.unit == "" {
		m.unit = declared.Unit
	}
	v, ok := sparkplugValue(m.datatype, m.value)
	if !ok && m.datatype == 0 {
		r.reportUndeclared()
		return
	}
	if !ok {
		r.Report("datatype", 1, "The metric "+reading.QuoteChannel(m.name)+" is a data set, bytes, a file, an array of more than 1000 items, or malformed. Send its values as metrics of their own.")
		return
	}
	r.at = time.Time{}
	if t := sparkplugTime(m.timestamp); t.Year() >= firstRealYear && (m.historical || !r.message.WrongClock) {
		r.at = r.CheckTime("timestamp", t)
	}
	if m.historical && r.at.IsZero() {
		r.Report("historical", 1, "A historical metric has no usable timestamp, and is not recorded. Set the edge node's clock.")
		return
	}
	r.add(m.name, v, m.unit)
}

func sparkplugTime(milliseconds uint64) time.Time {
	return time.UnixMilli(int64(min(milliseconds, math.MaxInt64>>16)))
}
