package agent

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
)

var errWritePayload = errors.New(`the payload must be like {"point": "pump.setpoint", "value": 21.5}`)

// parseWrite returns the point of a write, and its value in JSON. It refuses duplicate and unknown fields,
// except for a field that holds the command's id, which a type's id_field adds.
func parseWrite(payload []byte, id string) (point, value string, err error) {
	if !json.Valid(payload) {
		return "", "", errWritePayload
	}
	decoder := json.NewDecoder(bytes.NewReader(payload))
	open, err := decoder.Token()
	if err != nil || open != json.Delim('{') {
		return "", "", errWritePayload
	}
	fields := map[json.Token]json.RawMessage{}
	for decoder.More() {
		key, err := decoder.Token()
		if err != nil {
			return "", "", errWritePayload
		}
		var content json.RawMessage
		if err := decoder.Decode(&content); err != nil {
			return "", "", errWritePayload
		}
		if fields[key] != nil {
			return "", "", fmt.Errorf("the payload has the field %.40q twice", key)
		}
		if key != "point" && key != "value" && string(content) != strconv.Quote(id) {
			return "", "", fmt.Errorf("%w, without the field %.40q", errWritePayload, key)
		}
		fields[key] = content
	}
	if json.Unmarshal(fields["point"], &point) != nil || point == "" || fields["value"] == nil {
		return "", "", errWritePayload
	}
	return point, string(fields["value"]), nil
}
