package api

import (
	"encoding/json"
	"fmt"

	"github.com/danielgtaylor/huma/v2"
)

// maxPaths bounds the paths of all values in a body, such as body.actions.blink[3], added
// up. Validation copies the path of each wrong value, so a long key above a long array
// would take a thousand times the size of the body.
const maxPaths = 16 << 20

// jsonFormat is huma's own, with that limit.
var jsonFormat = huma.Format{Marshal: huma.DefaultJSONFormat.Marshal, Unmarshal: unmarshalBody}

func unmarshalBody(data []byte, v any) error {
	if err := json.Unmarshal(data, v); err != nil {
		return err
	}
	// huma validates a body as an any, before it reads it again into the operation's type.
	if parsed, ok := v.(*any); ok && pathBytes(*parsed, 0) > maxPaths {
		*parsed = nil
		return fmt.Errorf("the body has more than %d MiB with the path of each value written out; use shorter keys or less nesting", maxPaths>>20)
	}
	return nil
}

// pathBytes adds up the paths of a value and all within it. Its own path has n bytes.
func pathBytes(v any, n int64) int64 {
	total := n
	switch v := v.(type) {
	case map[string]any:
		for key, item := range v {
			total += pathBytes(item, n+int64(len(".")+len(key)))
		}
	case []any:
		for _, item := range v {
			total += pathBytes(item, n+int64(len("[0]")))
		}
	}
	return total
}
