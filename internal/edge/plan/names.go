package plan

import (
	"cmp"
	"math"
	"strconv"

	"go.yaml.in/yaml/v3"

	"github.com/keepmq/keepmq/internal/base/safetext"
)

// MaxText is how many bytes a text may have.
const MaxText = 100

// maxNames is how many states a point may name.
const maxNames = 1000

// Names gives names to numbers: to the states of a machine, or to the bits of a register.
type Names map[int64]string

// UnmarshalYAML implements yaml.Unmarshaler.
func (x *Names) UnmarshalYAML(n *yaml.Node) error {
	if n.Kind != yaml.MappingNode || len(n.Content) == 0 || len(n.Content) > 2*maxNames {
		return mistakeAt(n, "states and flags must give names to 1 to %d numbers, as in {0: stopped, 1: running}", maxNames)
	}
	*x = Names{}
	for i := 0; i < len(n.Content); i += 2 {
		key := n.Content[i]
		name := cmp.Or(n.Content[i+1].Alias, n.Content[i+1]).Value
		number, err := parseInt(key.Value, 64)
		switch {
		case err != nil:
			return mistakeAt(key, "%.20q must be a whole number, followed by a colon, a space and its name", key.Value)
		case name == "" || len(name) > MaxText || !safetext.IsLine(name, MaxText):
			return mistakeAt(key, "the name of %d must be one line of 1 to %d bytes", number, MaxText)
		case (*x)[number] != "":
			return mistakeAt(key, "%d is named twice", number)
		}
		(*x)[number] = name
	}
	return nil
}

// Name returns the name of a raw value. A number without one becomes its digits, so that
// the channel holds only texts. A bool counts as 0 or 1, and a text stays as it is.
func (x Names) Name(raw any) string {
	switch v := canonical(raw).(type) {
	case bool:
		if v {
			return x.Name(int64(1))
		}
		return x.Name(int64(0))
	case int64:
		return cmp.Or(x[v], strconv.FormatInt(v, 10))
	}
	return Format(raw)
}

// canonical returns a whole number as an int64 if it fits, so that equal numbers of
// different types compare as equal. It returns other values as they are.
func canonical(raw any) any {
	switch v := raw.(type) {
	case uint64:
		if v <= math.MaxInt64 {
			return int64(v)
		}
	case float64:
		if v == math.Trunc(v) && math.Abs(v) <= 1<<53 {
			return int64(v)
		}
	}
	return raw
}
