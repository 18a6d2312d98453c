// Package selector is the one way to choose devices: by type, group, name or a condition such as
//
//	type = "meter" and metadata.region = "north"
//
// It parses and evaluates, and knows nothing of rights. devices.Reach.Select applies a Selector to the registry.
// Conditions are evaluated here rather than in SQL, so that they mean the same on every database.
package selector

import (
	"fmt"
	"strings"

	"github.com/keepmq/keepmq/internal/iam/records"
)

// A Selector chooses the devices that match all of its fields that are set. The zero Selector chooses every device.
// Features store it, as JSON, rather than its result.
type Selector struct {
	Type    string               `json:"type,omitempty"`
	Group   string               `json:"group,omitempty"`
	Where   string               `json:"where,omitempty"`
	Devices []records.DeviceName `json:"devices,omitempty"`
}

// IsZero reports whether s chooses every device.
func (s Selector) IsZero() bool {
	return s.Type == "" && s.Group == "" && s.Where == "" && len(s.Devices) == 0
}

// String describes s for people.
func (s Selector) String() string {
	var parts []string
	if len(s.Devices) > 0 {
		parts = append(parts, fmt.Sprintf("%d by name", len(s.Devices)))
	}
	if s.Type != "" {
		parts = append(parts, "type "+s.Type)
	}
	if s.Group != "" {
		parts = append(parts, "group "+s.Group)
	}
	if s.Where != "" {
		parts = append(parts, "where "+s.Where)
	}
	if len(parts) == 0 {
		return "all devices"
	}
	return strings.Join(parts, ", ")
}
