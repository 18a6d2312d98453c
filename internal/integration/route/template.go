package route

import (
	"slices"
	"strings"
	"unicode"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
)

// The placeholders of a template.
const (
	deviceLevel = "{device}"
	nameLevel   = "{device:name}"
	typeLevel   = "{type}"
	topicLevels = "{topic}"
)

// A template is a topic with placeholders, each of which is a whole level.
type template struct {
	text   string
	levels []string
	filter topic.Filter // matches every topic that it can become
}

func parseTemplate(text string) (*template, error) {
	t := &template{text: text, levels: strings.Split(text, "/")}
	wild := make([]string, len(t.levels))
	for i, level := range t.levels {
		switch {
		case level == deviceLevel, level == nameLevel, level == typeLevel:
			wild[i] = "+"
		case level == topicLevels && i == len(t.levels)-1:
			wild[i] = "#"
		case strings.ContainsAny(level, "{}+#"):
			return nil, errs.E(errs.Invalid, "to: a topic cannot have the level %.50q; it may have {device}, {device:name} and {type} as whole levels, and {topic} last", level)
		default:
			wild[i] = level
		}
	}
	var err error
	t.filter, err = topic.ParseFilter(strings.Join(wild, "/"))
	if err != nil || strings.HasPrefix(text, "$") {
		return nil, errs.E(errs.Invalid, "to must name a topic that does not begin with $, as in topic:alerts/{device}")
	}
	return t, nil
}

func (t *template) needsDevice() bool {
	return t.has(deviceLevel) || t.has(nameLevel) || t.has(typeLevel)
}

func (t *template) has(placeholder string) bool { return slices.Contains(t.levels, placeholder) }

// fill returns the topic for a message. A value never becomes more levels than its placeholder allows.
func (t *template) fill(typ, device, deviceName, original string) (topic.Name, error) {
	levels := make([]string, len(t.levels))
	for i, level := range t.levels {
		value := level
		switch level {
		case deviceLevel:
			value = device
		case nameLevel:
			value = deviceName
		case typeLevel:
			value = typ
		case topicLevels:
			value = original
		}
		if value == "" && level != "" {
			return topic.Name{}, errs.E(errs.Invalid, "the message has no value for %s; map its topic to a device type, "+
				"with --convert-ids if its name is no valid id, or give its record a key", level)
		}
		if level != topicLevels && strings.Contains(value, "/") {
			return topic.Name{}, errs.E(errs.Invalid, "the value %.50q for %s has a slash", value, level)
		}
		levels[i] = value
	}
	text := strings.Join(levels, "/")
	name, err := topic.ParseName(text)
	if err != nil || !t.filter.Match(name) || strings.ContainsFunc(text, unicode.IsControl) {
		return topic.Name{}, errs.E(errs.Invalid, "%q is not a topic that a route can publish on", topic.Clip(text))
	}
	return name, nil
}
