package reading

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/influxdata/line-protocol/v2/lineprotocol"
)

// errPairs refuses "T=21.5 H=40". The protocol allows it, but each temperature would name a channel.
var errPairs = errors.New("pairs of names and values, without a measurement")

// A line is one point in InfluxDB's line protocol.
type line struct {
	measurement string
	tags        string // as they end a channel's name
	fields      []lineField
	time        string // digits, or nothing
}

type lineField struct {
	name  string
	value any
}

// addLineProtocol adds a text if at least one of its lines is line protocol.
func (e *Event) addLineProtocol(text []byte) bool {
	if !slices.Contains(text, '=') {
		return false
	}
	good, bad := 0, 0
	for d := lineprotocol.NewDecoderWithBytes(text); d.Next(); {
		l, err := readLine(d)
		if err != nil {
			bad++
			continue
		}
		good++
		var at time.Time
		if t, ok := epochTime(l.time); ok {
			at = e.plausible("timestamp", t, floatOf(json.Number(l.time)))
		}
		for _, f := range l.fields {
			e.add(l.measurement+"."+f.name+l.tags, f.value, at)
		}
	}
	if good > 0 && bad > 0 {
		e.problem("line", bad, `Some lines of a payload are not line protocol. Write each as in: weather,room=hall celsius=21.5,state="ok"`)
	}
	return good > 0
}

func readLine(d *lineprotocol.Decoder) (line, error) {
	measurement, err := d.Measurement()
	if err != nil {
		return line{}, err
	}
	if slices.Contains(measurement, '=') {
		return line{}, errPairs
	}
	l := line{measurement: string(measurement[:min(len(measurement), MaxName)])} // if it is cut, the name is still too long
	if l.tags, err = readTags(d); err != nil {
		return line{}, err
	}
	for {
		name, kind, data, err := d.NextFieldBytes()
		if err != nil {
			return line{}, err
		}
		if name == nil {
			break
		}
		value, err := lineValue(kind, data)
		if err != nil {
			return line{}, err
		}
		l.fields = append(l.fields, lineField{string(name), value})
	}
	digits, err := d.TimeBytes()
	l.time = string(digits)
	return l, err
}

// readTags returns the tags of a line, sorted, as in [floor=2,room=hall].
func readTags(d *lineprotocol.Decoder) (string, error) {
	var tags []string
	for {
		key, value, err := d.NextTag()
		if err != nil {
			return "", err
		}
		if key == nil {
			break
		}
		tags = append(tags, string(key)+"="+string(value))
	}
	if tags == nil {
		return "", nil
	}
	slices.Sort(tags)
	all := "[" + strings.Join(tags, ",") + "]"
	return all[:min(len(all), MaxName)], nil
}

// lineValue returns a field's value in the form that decodeJSON would.
func lineValue(kind lineprotocol.ValueKind, data []byte) (any, error) {
	v, err := lineprotocol.NewValueFromBytes(kind, data)
	if err != nil {
		return nil, err
	}
	switch kind {
	case lineprotocol.Int, lineprotocol.Uint:
		return json.Number(fmt.Sprint(v.Interface())), nil
	case lineprotocol.Float:
		return json.Number(data), nil // a counter may lack its i
	default:
		return v.Interface(), nil
	}
}
