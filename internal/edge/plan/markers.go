package plan

import (
	"cmp"
	"math"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"
)

// maxMarkers is how many markers a point may have.
const maxMarkers = 16

// Markers are the raw values with which a machine says that it has no value, as they
// were written. An empty list turns the defaults off, but a missing list does not.
type Markers []string

// UnmarshalYAML implements yaml.Unmarshaler. It takes one marker, or a list.
func (x *Markers) UnmarshalYAML(n *yaml.Node) error {
	items := []*yaml.Node{n}
	if n.Kind == yaml.SequenceNode {
		items = n.Content
	}
	*x = Markers{}
	for _, item := range items {
		item = cmp.Or(item.Alias, item)
		if item.Kind != yaml.ScalarNode || len(item.Value) > MaxText || len(items) > maxMarkers {
			return mistakeAt(n, "no_value must be a value such as 0xFFFF, or a list of up to %d", maxMarkers)
		}
		*x = append(*x, item.Value)
	}
	return nil
}

// A markerSet is the markers of one point.
type markerSet struct {
	patterns []uint64 // of a Modbus number: its bits
	values   []any    // of other points: texts and canonical numbers
	nan      bool
}

// IsMarkerPattern reports whether the bits of a Modbus number say that there is no value.
func (p *Point) IsMarkerPattern(bits uint64) bool { return slices.Contains(p.markers.patterns, bits) }

// IsMarker reports whether a raw value says that there is none.
func (p *Point) IsMarker(raw any) bool {
	if number, ok := raw.(float64); ok && math.IsNaN(number) {
		return p.markers.nan
	}
	return len(p.markers.values) > 0 && slices.Contains(p.markers.values, canonical(raw))
}

// The markers that stand for a pattern of each Modbus type.
const (
	sunSpecMarker = "sunspec" // the lowest signed number, the highest unsigned one, and NaN
	maxMarker     = "max"     // the highest number, and NaN
)

func isTypeMarker(marker string) bool {
	return strings.EqualFold(marker, sunSpecMarker) || strings.EqualFold(marker, maxMarker)
}

// checkMarkers parses the point's markers, or else those of its source.
func (p *Point) checkMarkers(m *mistakes, s *Source) {
	isNumber := s.Modbus() && p.Type != "string" && p.Type != "bool"
	markers := p.NoValue
	switch {
	case markers != nil && p.Type == "bool":
		m.add("no_value is not for type bool")
	case markers != nil:
	case s.Modbus() && !isNumber:
	case s.NoValue != nil:
		markers = s.NoValue
	case p.ScaleFactor != nil:
		markers = Markers{sunSpecMarker}
	}
	for _, marker := range markers {
		if !isNumber {
			p.markers.addValue(marker)
		} else if !p.addPattern(marker) {
			m.add("no_value %.40q does not fit the type %s; give a number, its bits as in 0xFFFF, %s or %s", marker, p.Type, sunSpecMarker, maxMarker)
		}
	}
}

// checkMarkers refuses numbers for a whole Modbus source, because 0xFFFF, which marks an
// unsigned register, is an ordinary -1 in a signed one.
func (s *Source) checkMarkers(m *mistakes) {
	for _, marker := range s.NoValue {
		if !isTypeMarker(marker) {
			m.add("no_value of a Modbus source must be %s or %s; give other markers to each point", sunSpecMarker, maxMarker)
			s.NoValue = nil
			return
		}
	}
}

func isNaN(marker string) bool { return strings.EqualFold(strings.TrimPrefix(marker, "."), "nan") }

// addValue adds a marker as a text, and as a number if it is one.
func (set *markerSet) addValue(marker string) {
	set.values = append(set.values, marker)
	if isNaN(marker) {
		set.nan = true
	} else if whole, err := parseInt(marker, 64); err == nil {
		set.values = append(set.values, whole)
	} else if large, err := parseUint(marker); err == nil {
		set.values = append(set.values, large)
	} else if number, err := strconv.ParseFloat(marker, 64); err == nil {
		set.values = append(set.values, canonical(number))
	}
}

func parseUint(text string) (uint64, error) {
	if digits, isHex := strings.CutPrefix(strings.ToLower(text), "0x"); isHex {
		return strconv.ParseUint(digits, 16, 64)
	}
	return strconv.ParseUint(text, 10, 64)
}

// addPattern adds a marker of a Modbus number, and reports whether it fits the type.
func (p *Point) addPattern(marker string) bool {
	if p.Float() && (isTypeMarker(marker) || isNaN(marker)) {
		p.markers.nan = true
		return true
	}
	pattern, fits := p.patternOf(strings.ToLower(marker))
	p.markers.patterns = append(p.markers.patterns, pattern)
	return fits
}

// patternOf returns the bits of a marker. Manuals write that of an int16 as -32768, 32768 or 0x8000.
func (p *Point) patternOf(marker string) (pattern uint64, fits bool) {
	size := 16 * min(p.Width(), 4)
	ones := uint64(math.MaxUint64) >> (64 - size)
	isHex := strings.HasPrefix(marker, "0x")
	switch {
	case marker == sunSpecMarker && p.Signed():
		return ones>>1 + 1, true
	case marker == maxMarker && p.Signed():
		return ones >> 1, true
	case isTypeMarker(marker):
		return ones, true
	case p.Type == "float32" && !isHex:
		number, err := strconv.ParseFloat(marker, 32)
		return uint64(math.Float32bits(float32(number))), err == nil
	case p.Type == "float64" && !isHex:
		number, err := strconv.ParseFloat(marker, 64)
		return math.Float64bits(number), err == nil
	case strings.HasPrefix(marker, "-"):
		number, err := strconv.ParseInt(marker, 10, size)
		return uint64(number) & ones, err == nil
	}
	pattern, err := parseUint(marker)
	return pattern, err == nil && pattern <= ones
}
