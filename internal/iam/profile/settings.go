package profile

import "github.com/keepmq/keepmq/internal/base/errs"

// The profiles, which name the settings that an organisation begins with. The names are stored.
const (
	IoT2  = "iot-2"
	Plain = "plain"
	Home  = "home"
)

// Settings are the choices of an organisation about its topics. Each of them can be changed.
type Settings struct {
	// Watson reserves the roots of the standard topics, publishes monitoring messages and alarms there, and
	// lets API keys share subscriptions as the Watson IoT Platform does.
	Watson bool
	// OwnTopics allows topics beside the standard ones. Whatever needs them turns it on, such as the first MQTT user.
	OwnTopics bool
	// Hemtjanst gives the topics of Hemtjänst to the MQTT users that have a role.
	Hemtjanst bool
}

// FirstSettings returns the settings of a new organisation with a profile. An unknown profile has none.
func FirstSettings(profile string) Settings {
	return Settings{Watson: profile == IoT2, OwnTopics: profile == Plain || profile == Home, Hemtjanst: profile == Home}
}

// Check refuses settings that contradict each other.
func (s Settings) Check() error {
	switch {
	case s.Hemtjanst && !s.OwnTopics:
		return errs.E(errs.Invalid, "own_topics: Hemtjänst needs them; turn hemtjanst off first")
	case !s.Watson && !s.OwnTopics:
		return errs.E(errs.Invalid, "own_topics: an organisation without Watson's conventions always has them; turn one of the two on")
	}
	return nil
}
