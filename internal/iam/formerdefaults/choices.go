// Package formerdefaults tells the defaults that releases up to 0.19 stored from equal values that somebody chose.
//
// Those releases gave every further iot-2 organisation Watson's limits, and had every mapping register 1,000 devices.
// Only the audit log shows a choice. The conversion of stored data and the import of an export both use it.
package formerdefaults

import (
	"encoding/json"
	"fmt"

	"github.com/keepmq/keepmq/internal/mqtt/mapping"
	"github.com/keepmq/keepmq/internal/mqtt/quota"
)

// Register is the former default of mapping.Mapping.Register.
const Register = 1000

// Actions are the audit actions that can show a choice.
var Actions = []string{"org.limits", "kind.limits", "type.mapping"}

// Choices collects the choices in an organisation's audit log. The zero value has none.
type Choices struct {
	limits    bool            // somebody has applied a preset, or changed one of Watson's limits
	registers map[string]bool // the types whose number somebody has changed to Register
}

// Add notes an audit record.
func (c *Choices) Add(action, target string, detail map[string]any) {
	switch action {
	case "org.limits":
		c.limits = c.limits || detail["preset"] != nil || changesPreset("", detail)
	case "kind.limits":
		for kind := range watson() {
			c.limits = c.limits || target == "("+kind+")" && changesPreset(kind, detail)
		}
	case "type.mapping":
		before, hadMapping := registerIn(detail["before"])
		after, _ := registerIn(detail["mapping"])
		if hadMapping && before != Register && after == Register {
			if c.registers == nil {
				c.registers = map[string]bool{}
			}
			c.registers[target] = true
		}
	}
}

// UnchosenRegister reports whether the number of devices that a type registers is the former default.
func (c *Choices) UnchosenRegister(typ string, register int) bool {
	return register == Register && !c.registers[typ]
}

// UnchosenLimits returns the limits to unset, given those that are set. Both are by kind of client, with "" for the organisation.
// Whoever has changed one of Watson's limits has accepted the others, so it returns all of them or none.
func (c *Choices) UnchosenLimits(set map[string]quota.Limits) map[string][]quota.Limit {
	if c.limits {
		return nil
	}
	unchosen := map[string][]quota.Limit{}
	for kind, values := range watson() {
		present := set[kind]
		for name, value := range values {
			limit, _ := quota.Named(name) // a preset has only known names
			if fmt.Sprint(present.Get(limit)) != fmt.Sprint(value) {
				return nil
			}
			unchosen[kind] = append(unchosen[kind], limit)
		}
	}
	return unchosen
}

func watson() map[string]map[string]any {
	preset, _ := quota.Preset(quota.WatsonStandard)
	return preset
}

// changesPreset reports whether an audit record changes a limit that Watson's preset has for a kind.
func changesPreset(kind string, detail map[string]any) bool {
	before, _ := detail["before"].(map[string]any)
	after, _ := detail["limits"].(map[string]any)
	for name := range watson()[kind] {
		if fmt.Sprint(before[name]) != fmt.Sprint(after[name]) {
			return true
		}
	}
	return false
}

// registerIn reads a mapping in an audit record.
func registerIn(value any) (register int, isMapping bool) {
	text, _ := value.(string)
	var m mapping.Mapping
	err := json.Unmarshal([]byte(text), &m)
	return m.Register, err == nil
}
