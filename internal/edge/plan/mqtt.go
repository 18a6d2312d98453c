package plan

import (
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/zones"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
)

// NoTimeField as a source's time_field makes the agent ignore the times in messages.
const NoTimeField = "none"

// maxClientID is how many bytes a source's client_id may have.
const maxClientID = 128

// SharesClientID reports whether two sources name the same session at the same broker.
func (s *Source) SharesClientID(other *Source) bool {
	return s.ClientID != "" && s.ClientID == other.ClientID && s.Target == other.Target
}

func (s *Source) checkTimeKeys(m *mistakes) {
	if len(s.TimeField) > 250 {
		m.add("time_field may have 250 bytes")
	}
	if _, err := s.Zone(); err != nil {
		m.add("time_zone is %.40q, and must be a zone that this computer knows, such as Europe/Berlin or UTC", s.TimeZone)
	}
}

// Zone returns the zone of an MQTT source's times that have no offset, or nil if it is not known.
func (s *Source) Zone() (*time.Location, error) {
	if s.TimeZone == "" {
		return nil, nil //nolint:nilnil // no zone is configured
	}
	return zones.Load(s.TimeZone)
}

func (p *Point) checkMQTT(m *mistakes) {
	_, err := topic.ParseFilter(p.Topic)
	if err != nil || strings.HasPrefix(p.Topic, "$share/") {
		m.add("topic must be a topic, or a filter such as tele/+/SENSOR")
	}
	if p.Type != "" {
		m.choice("type", &p.Type, "string")
	}
}
