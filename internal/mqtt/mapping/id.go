package mapping

import "github.com/keepmq/keepmq/internal/mqtt/auth"

// DeviceID returns the ID of the device that has a name in topics, and reports whether there is one.
func (m Mapping) DeviceID(name string) (string, bool) { return auth.DeviceID(name, m.ConvertIDs) }

// NameOf returns the name that a device has in topics. If registration converted the name, the original is in the description.
func (m Mapping) NameOf(id, description string) string {
	if converted, ok := m.DeviceID(description); ok && m.ConvertIDs && converted == id {
		return description
	}
	return id
}
