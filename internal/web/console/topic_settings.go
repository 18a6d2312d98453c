package console

import (
	"net/http"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/orgs"
)

// TopicSettings returns the form for the organisation's settings about topics.
func (p settingsPage) TopicSettings() []input {
	field := func(name, label, hint string, on bool) input {
		in := input{Name: name, Label: label, Hint: hint, Value: "off", Choices: []choice{{"on", "On"}, {"off", "Off"}}}
		if on {
			in.Value = "on"
		}
		return in
	}
	return []input{
		field("own_topics", "Own topics", "Topics beside the standard ones. The first MQTT user, mapping or topic rule turns them on.", p.Org.OwnTopics),
		field("watson", "Watson's conventions", "Reserves all topics below iot-2/, and publishes monitoring messages and alarms there.", p.Org.Watson),
		field("hemtjanst", "Hemtjänst", "Gives the topics of Hemtjänst, such as current/ and device/, to the MQTT users with a role.", p.Org.Hemtjanst),
	}
}

// changeTopicSettings applies the fields that differ from the present settings.
func (s *server) changeTopicSettings(w http.ResponseWriter, r *http.Request, actor iam.Actor, f frame) error {
	changed := func(name string, now bool) *bool {
		if value := posted(r, name); value != "" && (value == "on") != now {
			return new(!now)
		}
		return nil
	}
	change := orgs.TopicsChange{
		Watson: changed("watson", f.Org.Watson), OwnTopics: changed("own_topics", f.Org.OwnTopics), Hemtjanst: changed("hemtjanst", f.Org.Hemtjanst),
	}
	err := s.registry.Orgs.SetTopics(r.Context(), actor, f.Org.ID, change)
	if err == nil {
		s.registry.Devices.FollowTopicSettings(r.Context(), actor, f.Org.ID)
		return leadTo(w, r, "/settings", f.Org.ID, "saved")
	}
	var what said
	if err := what.refused(err); err != nil {
		return err
	}
	return s.showSettings(w, r, actor, what, "")
}
