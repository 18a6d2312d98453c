package reading

import (
	"encoding/json"
	"fmt"
	"math/big"
	"sync"
	"time"

	"github.com/fxamacker/cbor/v2"
)

// decimalFraction is the CBOR tag of [exponent, mantissa].
const decimalFraction = 4

var cborMode = sync.OnceValue(func() cbor.DecMode {
	mode, _ := cbor.DecOptions{DupMapKey: cbor.DupMapKeyEnforcedAPF}.DecMode() // these options are valid
	return mode
})

// looksLikeCBOR reports whether a payload starts as a CBOR array, map, float or
// self-described item does. No UTF-8 text starts so.
func looksLikeCBOR(payload []byte) bool {
	if len(payload) < 2 {
		return false
	}
	first := payload[0]
	return 0x81 <= first && first <= 0xbf || 0xf9 <= first && first <= 0xfb || first == 0xd9 && payload[1] == 0xd9
}

// decodeCBOR reads one CBOR item, and returns it in the form that decodeJSON would.
func decodeCBOR(payload []byte) (any, bool) {
	var v any
	if cborMode().Unmarshal(payload, &v) != nil {
		return nil, false
	}
	return fromCBOR(v), true
}

func fromCBOR(v any) any {
	switch v := v.(type) {
	case nil, bool, float64, string:
		return v
	case uint64, int64:
		return json.Number(fmt.Sprint(v))
	case big.Int:
		if v.BitLen() > 1024 { // beyond any float, and slow to print
			return opaque{}
		}
		return json.Number(v.String())
	case time.Time:
		return v.UTC().Format(time.RFC3339Nano)
	case []any:
		for i := range v {
			v[i] = fromCBOR(v[i])
		}
		return v
	case map[any]any:
		return fromCBORMap(v)
	case cbor.Tag:
		return fromCBORTag(v)
	}
	return opaque{}
}

// fromCBORMap writes keys as texts. The keys 1 and "1" become one field with a list of both values.
func fromCBORMap(m map[any]any) map[string]any {
	fields := make(map[string]any, len(m))
	for key, value := range m {
		name := fmt.Sprint(key)
		value = fromCBOR(value)
		if other, taken := fields[name]; taken {
			value = []any{other, value}
		}
		fields[name] = value
	}
	return fields
}

func fromCBORTag(tag cbor.Tag) any {
	content := fromCBOR(tag.Content)
	parts, _ := content.([]any)
	if tag.Number != decimalFraction || len(parts) != 2 {
		return content
	}
	exponent, isExponent := parts[0].(json.Number)
	mantissa, isMantissa := parts[1].(json.Number)
	number := mantissa + "e" + exponent
	if !isExponent || !isMantissa || !json.Valid([]byte(number)) {
		return opaque{}
	}
	return number
}
