package mapping

import (
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/safetext"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
)

// maxTemplate is how many bytes a template may have.
const maxTemplate = 200

// A Role is the purpose of a template's topics.
type Role string

// The roles. Their names appear in errors and in the API.
const (
	Events   Role = "events"
	Presence Role = "presence"
	Commands Role = "commands"
	Replies  Role = "replies"  // to commands; a topic may be an event as well
	State    Role = "state"    // desired and reported
	Metadata Role = "metadata" // read by a preset, and not recorded
	Ignore   Role = "ignore"
)

// ofDevices reports whether every topic of the role names a device.
func (r Role) ofDevices() bool { return r != Metadata && r != Ignore }

// The placeholders, without their braces.
const (
	device  = "device"
	channel = "channel"
	event   = "event"
	command = "command"
)

// placeholders lists what each role may have besides {device}.
var placeholders = map[Role][]string{Events: {channel, event}, Commands: {command}, Replies: {command}}

// A level is one level of a template.
type level struct {
	text        string // of a fixed level
	placeholder string // "" for a fixed level, + and #
	wild        bool   // it matches any text
	rest        bool   // it also takes all further levels
}

// A template is a topic filter whose wildcards may have names.
type template struct {
	text   string
	role   Role
	levels []level
	filter topic.Filter
}

// parseTemplate reads a template such as site/+/{device}/data.
func parseTemplate(role Role, text string) (template, error) {
	t := template{text: text, role: role}
	switch {
	case text == "" || len(text) > maxTemplate || !safetext.IsLine(text, maxTemplate):
		return t, errs.E(errs.Invalid, "%s: a template is one line of 1 to %d bytes, such as site/{device}/data", role, maxTemplate)
	case text != strings.TrimSpace(text):
		return t, t.invalid("it begins or ends with a blank; remove that")
	case text[0] == '$' && !t.isIngest() && !t.isShadowUpdate():
		return t, t.invalid("topics that begin with $ belong to the server, except for events below $aws/rules/ or on $aws/things/{device}/shadow/update")
	}
	return t.parseLevels()
}

// parseLevels completes a template that has only its text and its role.
func (t template) parseLevels() (template, error) {
	parts := strings.Split(t.text, "/")
	for i, part := range parts {
		l, err := t.parseLevel(part)
		if err != nil {
			return t, err
		}
		if l.rest && i < len(parts)-1 {
			return t, t.invalid("%s must be the last level; + stands for one level", part)
		}
		t.levels = append(t.levels, l)
	}
	if t.role.ofDevices() && t.deviceLevels() == nil {
		return t, t.invalid("it has no {device}; put that at the level that names the device")
	}
	var err error
	t.filter, err = topic.ParseFilter(strings.Join(t.filterLevels(), "/"))
	return t, err
}

func (t template) parseLevel(text string) (level, error) {
	switch {
	case text == "+":
		return level{wild: true}, nil
	case text == "#":
		return level{wild: true, rest: true}, nil
	case strings.ContainsAny(text, "+#"):
		return level{}, t.invalid("+ and # must be whole levels")
	case !strings.ContainsAny(text, "{}"):
		return level{text: text}, nil
	case text[0] != '{' || strings.IndexByte(text, '}') != len(text)-1:
		return level{}, t.invalid("a placeholder must be a whole level, as in site/{device}/data")
	}
	name, rest := strings.CutSuffix(text[1:len(text)-1], "...")
	known := append([]string{device}, placeholders[t.role]...)
	if !slices.Contains(known, name) {
		return level{}, t.invalid("%s is unknown here; use {%s}, or + for a level that does not matter", text, strings.Join(known, "}, {"))
	}
	return level{placeholder: name, wild: true, rest: rest}, nil
}

func (t template) invalid(format string, a ...any) error {
	return errs.E(errs.Invalid, "%s: %s: "+format, append([]any{t.role, safetext.Quote(t.text)}, a...)...)
}

// filterLevels returns the levels of the filter that matches the same topics.
func (t template) filterLevels() []string {
	var levels []string
	for _, l := range t.levels {
		switch {
		case !l.wild:
			levels = append(levels, l.text)
		case !l.rest:
			levels = append(levels, "+")
		case l.placeholder == "":
			levels = append(levels, "#")
		default: // unlike #, a placeholder needs at least one level
			levels = append(levels, "+", "#")
		}
	}
	return levels
}

// deviceLevels returns the indexes of the {device} levels.
func (t template) deviceLevels() []int {
	var at []int
	for i, l := range t.levels {
		if l.placeholder == device {
			at = append(at, i)
		}
	}
	return at
}

// root returns the first level if it is fixed.
func (t template) root() (string, bool) { return t.levels[0].text, !t.levels[0].wild }

// read returns the values of the placeholders in a topic that the filter matches.
func (t template) read(name string) Match {
	m := Match{Role: t.role}
	var lastFixed string
	named := false
	for _, l := range t.levels {
		value := name
		if !l.rest {
			value, name, _ = strings.Cut(name, "/")
		}
		switch l.placeholder {
		case device:
			if named {
				value = m.Device + "/" + value
			}
			m.Device, named, lastFixed = value, true, ""
		case channel:
			m.Channel = joinWithDots(m.Channel, value)
		case event, command:
			m.Name = joinWithDots(m.Name, value)
		default:
			if !l.wild {
				lastFixed = l.text
			} else if m.Levels == "" {
				m.Levels = value
			} else if value != "" {
				m.Levels += "/" + value
			}
		}
	}
	m.Suffix = lastFixed
	return m
}

func joinWithDots(before, levels string) string {
	levels = strings.ReplaceAll(levels, "/", ".")
	if before == "" {
		return levels
	}
	return before + "." + levels
}

// forDevice returns the template with a device's levels in place of {device}. It reports
// false if the ID does not have one part for each of them.
func (t template) forDevice(id string) (template, bool) {
	at := t.deviceLevels()
	parts := []string{id}
	if len(at) > 1 {
		parts = strings.Split(id, ".")
	}
	if len(parts) != len(at) || slices.Contains(parts, "") {
		return template{}, false
	}
	texts := strings.Split(t.text, "/")
	t.levels = slices.Clone(t.levels)
	for n, i := range at {
		t.levels[i], texts[i] = level{text: parts[n]}, parts[n]
	}
	t.text = strings.Join(texts, "/")
	var err error
	t.filter, err = topic.ParseFilter(strings.Join(t.filterLevels(), "/"))
	return t, err == nil
}

// example returns a topic that both templates match. They must overlap.
func example(a, b template) string {
	both, _ := a.filter.Intersect(b.filter)
	levels := strings.Split(both.String(), "/")
	if last := len(levels) - 1; last > 0 && levels[last] == "#" {
		levels = levels[:last]
	}
	for i, text := range levels {
		if text != "+" && text != "#" {
			continue
		}
		levels[i] = "x"
		if slices.Contains(a.deviceLevels(), i) || slices.Contains(b.deviceLevels(), i) {
			levels[i] = "device-1"
		}
	}
	if name := strings.Join(levels, "/"); name != "" {
		return name
	}
	return "/x"
}

// Example returns a topic that a template matches, for people to read.
func Example(template string) string {
	levels := strings.Split(template, "/")
	for i, text := range levels {
		if text == "+" || text == "#" {
			levels[i] = "x"
		}
		if strings.HasPrefix(text, "{") {
			levels[i] = strings.Trim(text, "{.}")
		}
	}
	return strings.Join(levels, "/")
}
