package client

import (
	"bytes"
	"encoding/json"
	"strconv"
	"strings"
)

// unmarshal is json.Unmarshal, but a whole number in a device's metadata is a json.Number if a float64 would round it.
// So a program that reads a device and saves it keeps the 20 digits of a SIM card.
func unmarshal(text []byte, out any) error {
	if err := json.Unmarshal(text, out); err != nil {
		return err
	}
	var objects []map[string]any
	switch out := out.(type) {
	case *Device:
		objects = append(objects, out.Metadata)
	case *DeviceWithToken:
		objects = append(objects, out.Metadata)
	case *ListDevice:
		for _, d := range out.Items {
			objects = append(objects, d.Metadata)
		}
	default:
		return nil
	}
	type device struct{ Metadata map[string]any }
	var exact struct {
		device
		Items []device
	}
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.UseNumber()
	if err := decoder.Decode(&exact); err != nil {
		return err
	}
	exact.Items = append(exact.Items, exact.device)
	for i := range min(len(objects), len(exact.Items)) {
		for key, value := range exact.Items[i].Metadata {
			objects[i][key] = withFloats(value)
		}
	}
	return nil
}

// withFloats turns the json.Numbers of a value into float64, except for whole numbers that would lose digits.
func withFloats(value any) any {
	switch value := value.(type) {
	case map[string]any:
		for key, inner := range value {
			value[key] = withFloats(inner)
		}
	case []any:
		for i, inner := range value {
			value[i] = withFloats(inner)
		}
	case json.Number:
		x, err := value.Float64()
		isWhole := !strings.ContainsAny(value.String(), ".eE")
		if err == nil && (!isWhole || strconv.FormatFloat(x, 'f', -1, 64) == value.String()) {
			return x
		}
	}
	return value
}
