package plan

import (
	"errors"
	"fmt"
	"math"
	"math/big"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/safetext"
)

// maxDigits is how many characters a value or a bound may have.
const maxDigits = 40

// An Output is a point that commands may write to.
type Output struct {
	Name     string // SOURCE.POINT
	Source   *Source
	Point    Point // its Type is set, also for OPC UA
	Function int   // for Modbus

	min, max *big.Rat // nil for a bool
}

// A Permit says whether a write may still go out.
type Permit struct {
	Deadline time.Time    // waiting longer is no use
	Check    func() error // a driver calls it last before it sends, and sends nothing after an error
}

// ErrUnconfirmed is in a driver's error if the machine may have carried out the write.
// Any other error means that it has not.
var ErrUnconfirmed = errors.New("the write was sent, and the machine did not confirm it")

// Place says where the output is, as in "modbus://plc:502 unit 1 holding 12".
func (o *Output) Place() string {
	if o.Source.Modbus() {
		return fmt.Sprint(o.Source.Address, " unit ", *o.Source.Unit, " ", o.Point.Place())
	}
	return o.Source.Address + " " + o.Point.Place()
}

// overlaps reports whether two outputs share a register, a coil or a node.
func (o *Output) overlaps(other Output) bool {
	if o.Source.Address != other.Source.Address {
		return false
	}
	a, b := &o.Point, &other.Point
	if !o.Source.Modbus() {
		return a.Node == b.Node
	}
	sameTable := a.Table != 0 && a.Table == b.Table && *o.Source.Unit == *other.Source.Unit
	return sameTable && int(a.Register) < int(b.Register)+b.Width() && int(b.Register) < int(a.Register)+a.Width()
}

// Range returns the lowest and the highest value, or "" for a bool.
func (o *Output) Range() (lowest, highest string) {
	if o.min == nil {
		return "", ""
	}
	return formatExact(o.min), formatExact(o.max)
}

// Raw converts a value in JSON to the raw value that the machine must hold: a bool, an int64, a uint64 or a
// float64, as in a Sample. It refuses every value that would not be read back unchanged.
func (o *Output) Raw(value string) (any, error) {
	if o.Point.IsBool() {
		if value != "true" && value != "false" {
			return nil, fmt.Errorf("%s takes true or false, not %s", o.Name, safetext.Line(value, maxDigits))
		}
		return value == "true", nil
	}
	exact := parseDecimal(value)
	if exact == nil {
		return nil, fmt.Errorf("%s takes a number, not %s", o.Name, safetext.Line(value, maxDigits))
	}
	if exact.Cmp(o.min) < 0 || exact.Cmp(o.max) > 0 {
		return nil, fmt.Errorf("%s takes %s to %s, not %s", o.Name, formatExact(o.min), formatExact(o.max), value)
	}
	// The type holds both bounds, and so every value between them.
	raw := o.unscale(exact)
	if o.Point.Float() {
		nearest := o.nearestFloat(raw)
		if decimal(nearest).Cmp(raw) != 0 {
			return nil, fmt.Errorf("%s is a %s and cannot hold %s; the nearest value is %s", o.Name, o.Point.Type, value, o.Show(nearest))
		}
		return nearest, nil
	}
	if !raw.IsInt() {
		below := round(new(big.Rat).SetInt(new(big.Int).Div(raw.Num(), raw.Denom())))
		above := round(new(big.Rat).Add(decimal(below), big.NewRat(1, 1)))
		return nil, fmt.Errorf("%s cannot hold %s; the nearest values are %s and %s", o.Name, value, o.Show(below), o.Show(above))
	}
	if o.Point.Signed() {
		return raw.Num().Int64(), nil
	}
	return raw.Num().Uint64(), nil
}

// Show returns the value that a raw one stands for. It is JSON, unless it is NaN or infinite.
func (o *Output) Show(raw any) string {
	number, isNumber := Float(raw)
	if !isNumber || math.IsNaN(number) || math.IsInf(number, 0) {
		return Format(raw)
	}
	return formatExact(o.Point.scale(raw, 0))
}

// Same reports whether two raw values are equal, whatever their Go types.
func Same(a, b any) bool { return Format(canonical(a)) == Format(canonical(b)) }

// unscale reverses Point.scale.
func (o *Output) unscale(value *big.Rat) *big.Rat {
	raw := new(big.Rat).Sub(value, decimal(float64(o.Point.Offset)))
	if o.Point.Scale != nil {
		raw.Quo(raw, decimal(float64(*o.Point.Scale)))
	}
	return raw
}

func (o *Output) nearestFloat(raw *big.Rat) float64 {
	if o.Point.Type == "float32" {
		nearest, _ := raw.Float32()
		return Widen(nearest)
	}
	nearest, _ := raw.Float64()
	return nearest
}

// typeHolds reports whether a raw number is within the range of the point's type.
func (o *Output) typeHolds(raw *big.Rat) bool {
	if o.Point.Float() {
		return !math.IsInf(o.nearestFloat(raw), 0)
	}
	size, _ := strconv.Atoi(strings.TrimLeft(o.Point.Type, "uint")) // the type has been checked
	lowest, highest := int64(0), uint64(math.MaxUint64)>>(64-size)
	if o.Point.Signed() {
		lowest, highest = math.MinInt64>>(64-size), highest>>1
	}
	return raw.Cmp(decimal(lowest)) >= 0 && raw.Cmp(decimal(highest)) <= 0
}

var decimalPattern = regexp.MustCompile(`^[-+]?\d+(\.\d+)?([eE][-+]?\d{1,3})?$`)

// parseDecimal returns the exact value of a decimal number, or nil for any other text.
func parseDecimal(text string) *big.Rat {
	if len(text) > maxDigits || !decimalPattern.MatchString(text) {
		return nil
	}
	exact, _ := new(big.Rat).SetString(text)
	return exact
}

// formatExact returns a decimal number with all its digits, or with an exponent if they are too many.
func formatExact(x *big.Rat) string {
	places, _ := x.FloatPrec()
	text := x.FloatString(places)
	if len(text) <= maxDigits {
		return text
	}
	return new(big.Float).SetPrec(128).SetRat(x).Text('g', 30)
}
