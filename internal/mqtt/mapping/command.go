package mapping

import (
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/mqtt/topic"
)

// A CommandTopic is a topic for a command, with the levels that name the device in it.
type CommandTopic struct {
	Name         topic.Name
	DeviceLevels []int
}

// CommandTopics returns the topics on which a device can be sent a command, the preferred one first. There are
// several if templates differ only in where the device stands. name is the device's name in topics.
//
// A template that ends in the command's name is preferred, then one with {command}. A template with
// neither carries every command, but only if the type has no template with {command}.
func (t *Table) CommandTopics(typ, name, commandName string) (all []CommandTopic) {
	var exact, general, unnamed []template
	for _, x := range t.templatesOf(typ, Commands) {
		switch {
		case x.count(command) > 0:
			general = append(general, x)
		case x.levels[len(x.levels)-1].text == commandName:
			exact = append(exact, x)
		default:
			unnamed = append(unnamed, x)
		}
	}
	if len(general) == 0 {
		general = unnamed
	}
	id, valid := t.deviceID(typ, name)
	if !valid {
		return nil
	}
	var preferred template
	for _, x := range slices.Concat(exact, general) {
		filled, ok := x.fill(name, commandName)
		if !ok {
			continue
		}
		if len(all) > 0 && x.fixedWords() != preferred.fixedWords() {
			continue // such as get/{command} beside set/{command}
		}
		match, _ := t.Match(filled)
		matchedID, _ := t.deviceID(typ, match.Device)
		if match.Type == t.First(typ) && match.Role == Commands && matchedID == id {
			all = append(all, CommandTopic{filled, x.deviceLevels()})
			preferred = x
		}
	}
	return all
}

// ReplyTopic returns a topic on which a device replies to a command, or the zero Name.
func (t *Table) ReplyTopic(typ, name, commandName string) topic.Name {
	for _, x := range t.templatesOf(typ, Replies) {
		if filled, ok := x.fill(name, commandName); ok {
			return filled
		}
	}
	return topic.Name{}
}

// Reply returns the match of a reply's topic, with the device's ID in place of its name. Unlike
// Match, it also finds a reply that is an event as well.
func (t *Table) Reply(name topic.Name) (Match, bool) {
	if t == nil {
		return Match{}, false
	}
	root, _, _ := strings.Cut(name.String(), "/")
	for _, e := range t.candidates(root) {
		if e.role != Replies || !e.filter.Match(name) {
			continue
		}
		m := e.read(name.String())
		id, ok := t.deviceID(e.typ, m.Device)
		m.Type, m.Device = e.typ, id
		return m, ok
	}
	return Match{}, false
}

// ReplyFilters returns the filters of the topics on which devices reply to commands.
func (t *Table) ReplyFilters() []topic.Filter {
	if t == nil {
		return nil
	}
	var filters []topic.Filter
	for _, e := range t.entries {
		if e.role == Replies {
			filters = append(filters, e.filter)
		}
	}
	return filters
}

func (t *Table) deviceID(typ, name string) (string, bool) {
	m := t.Of(typ)
	if m == nil {
		return "", false
	}
	return m.DeviceID(name)
}

func (t *Table) templatesOf(typ string, role Role) []template {
	if t == nil {
		return nil
	}
	var all []template
	for _, e := range t.entries {
		if e.typ == t.First(typ) && e.role == role {
			all = append(all, e.template)
		}
	}
	return all
}

// fixedWords returns the template's fixed levels, whatever their order.
func (t template) fixedWords() string {
	var words []string
	for _, l := range t.levels {
		if !l.wild {
			words = append(words, l.text)
		}
	}
	slices.Sort(words)
	return strings.Join(words, "/")
}

// count returns how many levels have a placeholder.
func (t template) count(placeholder string) (n int) {
	for _, l := range t.levels {
		if l.placeholder == placeholder {
			n++
		}
	}
	return n
}

// fill returns the topic for a device and a command. It reports false if the template has a level
// that they do not determine.
func (t template) fill(name, commandName string) (topic.Name, bool) {
	values := map[string][]string{}
	for placeholder, value := range map[string]string{device: name, command: commandName} {
		n := t.count(placeholder)
		parts := []string{value}
		if n > 1 {
			parts = strings.Split(strings.ReplaceAll(value, "/", "."), ".")
		}
		if n > 0 && len(parts) != n {
			return topic.Name{}, false
		}
		values[placeholder] = parts
	}
	var levels []string
	for _, l := range t.levels {
		switch {
		case l.placeholder != "":
			levels = append(levels, values[l.placeholder][0])
			values[l.placeholder] = values[l.placeholder][1:]
		case !l.wild:
			levels = append(levels, l.text)
		case !l.rest: // a final # also matches the level before it
			return topic.Name{}, false
		}
	}
	filled, err := topic.ParseName(strings.Join(levels, "/"))
	return filled, err == nil
}
