package payload

import (
	"errors"
	"time"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/keepmq/keepmq/internal/telemetry/reading"
)

// Field numbers from the Sparkplug specification's schema.
const (
	payloadTimestamp = 1
	payloadMetrics   = 2
	payloadSeq       = 3
	payloadUUID      = 4

	metricName       = 1
	metricAlias      = 2
	metricTimestamp  = 3
	metricDatatype   = 4
	metricHistorical = 5
	metricTransient  = 6
	metricNull       = 7
	metricProperties = 9
	metricInt        = 10
	metricLong       = 11
	metricFloat      = 12
	metricDouble     = 13
	metricBoolean    = 14
	metricString     = 15
	metricBytes      = 16
	metricTemplate   = 18
	metricExtension  = 19

	templateMetrics      = 2
	templateIsDefinition = 5

	propertyKeys    = 1
	propertyValues  = 2
	propertyInt     = 3
	propertyLong    = 4
	propertyBoolean = 7
	propertyString  = 8
)

// Bounds of one Sparkplug payload.
const (
	maxTemplateDepth = 16
	maxMetrics       = 50_000
)

var errSparkplug = errors.New("not a Sparkplug B payload within the limits")

// A wireField is one field of a protobuf message. It has either a number or bytes.
type wireField struct {
	id     protowire.Number
	number uint64
	bytes  []byte
}

// eachField calls fn for the fields of a protobuf message.
func eachField(message []byte, fn func(wireField) error) error {
	for len(message) > 0 {
		id, kind, n := protowire.ConsumeTag(message)
		if n < 0 {
			return errSparkplug
		}
		message = message[n:]
		f := wireField{id: id}
		switch kind {
		case protowire.VarintType:
			f.number, n = protowire.ConsumeVarint(message)
		case protowire.Fixed32Type:
			var bits uint32
			bits, n = protowire.ConsumeFixed32(message)
			f.number = uint64(bits)
		case protowire.Fixed64Type:
			f.number, n = protowire.ConsumeFixed64(message)
		case protowire.BytesType:
			f.bytes, n = protowire.ConsumeBytes(message)
		default:
			return errSparkplug
		}
		if n < 0 {
			return errSparkplug
		}
		message = message[n:]
		if err := fn(f); err != nil {
			return err
		}
	}
	return nil
}

type sparkplugPayload struct {
	timestamp uint64
	seq       uint64
	hasSeq    bool
	metrics   []metric
	count     int // of metrics, with the members of templates
}

type metric struct {
	name, unit                  string
	alias, timestamp, datatype  uint64
	hasAlias                    bool
	historical, transient, null bool
	bad                         bool      // its quality is not good
	value                       wireField // its id is 0 if there is none
	members                     []metric  // of a template
	definition                  bool      // it defines a template, and has no readings
}

func parseSparkplug(message []byte) (*sparkplugPayload, error) {
	p := &sparkplugPayload{}
	err := eachField(message, func(f wireField) error {
		switch f.id {
		case payloadTimestamp:
			p.timestamp = f.number
		case payloadSeq:
			p.seq, p.hasSeq = f.number, true
		case payloadUUID:
			if string(f.bytes) == "SPBV1.0_COMPRESSED" { // an extension by Eclipse Tahu, with the metrics in the body
				return errSparkplug
			}
		case payloadMetrics:
			m, err := p.parseMetric(f.bytes, 0)
			p.metrics = append(p.metrics, m)
			return err
		}
		return nil
	})
	return p, err
}

func (p *sparkplugPayload) parseMetric(message []byte, depth int) (m metric, err error) {
	p.count++
	if depth > maxTemplateDepth || p.count > maxMetrics {
		return m, errSparkplug
	}
	err = eachField(message, func(f wireField) (err error) {
		switch f.id {
		case metricName:
			m.name = string(f.bytes)
		case metricAlias:
			m.alias, m.hasAlias = f.number, true
		case metricTimestamp:
			m.timestamp = f.number
		case metricDatatype:
			m.datatype = f.number
		case metricHistorical:
			m.historical = f.number != 0
		case metricTransient:
			m.transient = f.number != 0
		case metricNull:
			m.null = f.number != 0
		case metricProperties:
			err = m.parseProperties(f.bytes)
		case metricTemplate:
			err = p.parseTemplate(&m, f.bytes, depth)
		}
		if f.id >= metricInt && f.id <= metricExtension {
			m.value = f
		}
		return err
	})
	return m, err
}

func (p *sparkplugPayload) parseTemplate(m *metric, message []byte, depth int) error {
	return eachField(message, func(f wireField) error {
		switch f.id {
		case templateIsDefinition:
			m.definition = f.number != 0
		case templateMetrics:
			member, err := p.parseMetric(f.bytes, depth+1)
			m.members = append(m.members, member)
			return err
		}
		return nil
	})
}

// parseProperties reads the unit and the quality in a PropertySet, whose keys and values are two lists.
func (m *metric) parseProperties(message []byte) error {
	var keys, values [][]byte
	err := eachField(message, func(f wireField) error {
		switch f.id {
		case propertyKeys:
			keys = append(keys, f.bytes)
		case propertyValues:
			values = append(values, f.bytes)
		}
		return nil
	})
	if err != nil {
		return err
	}
	for i := range min(len(keys), len(values)) {
		var v any
		switch string(keys[i]) {
		case "engUnit", "EngUnit", "engUnits", "unit", "units":
			v, err = parseProperty(values[i])
			m.unit, _ = v.(string)
		case "Quality", "quality":
			v, err = parseProperty(values[i])
			m.bad = v != nil && !reading.GoodQuality(v)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// parseProperty returns the whole number, boolean or text in a PropertyValue, or nil.
func parseProperty(message []byte) (v any, err error) {
	err = eachField(message, func(f wireField) error {
		switch f.id {
		case propertyInt, propertyLong:
			v = float64(f.number)
		case propertyBoolean:
			v = f.number != 0
		case propertyString:
			v = string(f.bytes)
		}
		return nil
	})
	return v, err
}

// rebirthPayload returns the command that asks an edge node to send its births again.
func rebirthPayload(now time.Time) []byte {
	number := func(b []byte, id protowire.Number, v uint64) []byte {
		return protowire.AppendVarint(protowire.AppendTag(b, id, protowire.VarintType), v)
	}
	m := protowire.AppendString(protowire.AppendTag(nil, metricName, protowire.BytesType), "Node Control/Rebirth")
	m = number(m, metricTimestamp, uint64(now.UnixMilli()))
	m = number(m, metricDatatype, typeBoolean)
	m = number(m, metricBoolean, 1)
	p := number(nil, payloadTimestamp, uint64(now.UnixMilli()))
	return protowire.AppendBytes(protowire.AppendTag(p, payloadMetrics, protowire.BytesType), m)
}
