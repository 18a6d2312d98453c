package mapper

import (
	"maps"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/mqtt/mapping"
)

// The levels by which topics usually say what they are for, in lower case.
var (
	presenceLevels = []string{"lwt", "availability", "online", "connected", "presence", "will", "$state", "$online"}
	commandLevels  = []string{"cmd", "cmnd", "command", "commands", "set", "control", "down"}
)

// A guess is a mapping for the topics below one first level.
type guess struct {
	name    string
	mapping mapping.Mapping
}

// A sample is a topic that was seen, with the level that seems to name its device.
type sample struct {
	levels []string
	by     publisher
	device int // -1: none
}

// A shape is what the topics of one template have in common.
type shape struct {
	root          string // "" if the first level is the device
	role          mapping.Role
	depth, device int
	last          string // of a presence topic
}

// guessMappings returns mappings for topics that no preset knows.
func guessMappings(seen map[string]publisher) []guess {
	samples := findDevices(seen)
	byShape := map[shape][]sample{}
	var shapes []shape
	for _, s := range samples {
		if s.device < 0 {
			continue
		}
		key := s.shape()
		if byShape[key] == nil {
			shapes = append(shapes, key)
		}
		byShape[key] = append(byShape[key], s)
	}
	// The most common come first, so that a rare one gives way if they overlap.
	slices.SortStableFunc(shapes, func(a, b shape) int { return len(byShape[b]) - len(byShape[a]) })
	shapes = slices.Concat(withRole(shapes, mapping.Events), withRole(shapes, mapping.Presence), withRole(shapes, mapping.Commands))
	var all []guess
	for _, key := range shapes {
		i := slices.IndexFunc(all, func(g guess) bool { return g.name == key.root })
		if i < 0 {
			i, all = len(all), append(all, guess{name: key.root})
		}
		all[i].add(key.role, templateFor(key, byShape[key]))
	}
	return all
}

func withRole(shapes []shape, role mapping.Role) []shape {
	return slices.DeleteFunc(slices.Clone(shapes), func(s shape) bool { return s.role != role })
}

// add adds a template, unless it does not fit the others.
func (g *guess) add(role mapping.Role, template string) {
	m := g.mapping
	switch role {
	case mapping.Presence:
		m.Presence = append(slices.Clone(m.Presence), template)
	case mapping.Commands:
		m.Commands = append(slices.Clone(m.Commands), template)
	default:
		m.Events = append(slices.Clone(m.Events), template)
	}
	if m.Check() == nil {
		g.mapping = m
	}
}

// findDevices returns the topics in order, each with the level that names its device. That is the level with
// the publisher's name, if there is one. Otherwise it is the level that has a known device, or
// the level in which similar topics differ most.
func findDevices(seen map[string]publisher) []sample {
	var samples []sample
	for _, name := range slices.Sorted(maps.Keys(seen)) {
		samples = append(samples, sample{levels: strings.Split(name, "/"), by: seen[name], device: -1})
	}
	similar := map[shape][]*sample{}
	for i := range samples {
		s := &samples[i]
		key := shape{root: s.levels[0], depth: len(s.levels), role: s.role()}
		if looksLikeID(key.root) {
			key.root = ""
		}
		similar[key] = append(similar[key], s)
	}
	known := map[string]bool{}
	for _, role := range []mapping.Role{mapping.Events, mapping.Presence, mapping.Commands} {
		var found []string
		for key, group := range similar {
			if key.role == role {
				found = append(found, chooseLevel(group, known)...)
			}
		}
		for _, name := range found {
			known[name] = true
		}
	}
	return samples
}

// chooseLevel gives similar topics their most likely level, and returns the names in it.
func chooseLevel(group []*sample, known map[string]bool) (names []string) {
	best, bestScore := -1, 0
	for level := range group[0].levels {
		score := scoreLevel(group, level, known)
		if score > 0 && score >= bestScore { // in a tie, the later level is the more specific
			best, bestScore = level, score
		}
	}
	for _, s := range group {
		s.device = best
		if best >= 0 {
			names = append(names, s.levels[best])
		}
	}
	return names
}

// scoreLevel scores how likely a level of similar topics is to name the device. 0 means that it does not.
func scoreLevel(group []*sample, level int, known map[string]bool) int {
	scores := map[string]int{}
	for _, s := range group {
		text, score := s.levels[level], 1
		if text == "" || slices.Contains(presenceLevels, strings.ToLower(text)) || slices.Contains(commandLevels, strings.ToLower(text)) {
			return 0
		}
		if looksLikeID(text) {
			score += 3
		}
		if text == s.by.user || text == s.by.client || known[text] {
			score += 10
		}
		scores[text] = max(scores[text], score)
	}
	total := 0
	for _, score := range scores {
		total += score
	}
	isLast := level == len(group[0].levels)-1
	switch {
	case len(scores) == 1 && len(group) > 1 && total > 10:
		return 2 // a shared user's name, unless nothing else fits
	case total == 1:
		return 0
	case len(scores) == 1 && len(group) > 1 && total < 10 && level < len(group[0].levels)-2:
		return 1 // the same in all, and far from the end: more likely a place
	case total == len(scores) && isLast:
		return 1 // more likely the names of channels
	}
	return total
}

func looksLikeID(level string) bool {
	isVersion := len(level) <= 2 && strings.HasPrefix(level, "v")
	return strings.ContainsAny(level, "0123456789") && !isVersion
}

func (s sample) role() mapping.Role {
	for _, level := range s.levels {
		if slices.Contains(commandLevels, strings.ToLower(level)) {
			return mapping.Commands
		}
	}
	if s.by.saysPresence || slices.Contains(presenceLevels, strings.ToLower(s.levels[len(s.levels)-1])) {
		return mapping.Presence
	}
	return mapping.Events
}

func (s sample) shape() shape {
	key := shape{role: s.role(), depth: len(s.levels), device: s.device}
	if s.device > 0 {
		key.root = s.levels[0]
	}
	if key.role == mapping.Presence {
		key.last = s.levels[len(s.levels)-1]
	}
	return key
}

// templateFor returns the template for topics of one shape. Levels that differ become + before
// the device, and name the channel or the command after it.
func templateFor(key shape, group []sample) string {
	levels := slices.Clone(group[0].levels)
	for i := range levels {
		differs := slices.ContainsFunc(group, func(s sample) bool { return s.levels[i] != levels[i] })
		namesCommand := key.role == mapping.Commands && i == key.depth-1 && !slices.Contains(commandLevels, strings.ToLower(levels[i]))
		switch {
		case i == key.device:
			levels[i] = "{device}"
		case namesCommand, differs && i > key.device && key.role == mapping.Commands:
			levels[i] = "{command}"
		case differs && i > key.device && key.role == mapping.Events:
			levels[i] = "{channel}"
		case differs:
			levels[i] = "+"
		}
	}
	return strings.Join(levels, "/")
}
