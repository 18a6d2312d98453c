package access

import (
	"github.com/keepmq/keepmq/internal/base/nameset"
	"github.com/keepmq/keepmq/internal/mqtt/mapping"
)

// A DeviceSpec is a DeviceSet in a form that can be sent to another node.
type DeviceSpec struct {
	All    bool
	Every  bool // it has all devices of the organisation's types
	Names  nameset.Union
	Reused map[string]int64
}

// Spec returns the set as a DeviceSpec, which must not be modified.
func (s DeviceSet) Spec() DeviceSpec {
	return DeviceSpec{All: s.all, Every: s.every != nil, Names: s.names, Reused: s.reused}
}

// Set returns the set in an organisation with these topics.
func (d DeviceSpec) Set(topics *mapping.Table) DeviceSet {
	s := DeviceSet{all: d.All, names: d.Names, reused: d.Reused}
	if d.Every {
		s.every = topics
	}
	return s
}
