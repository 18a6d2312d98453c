package mapper

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/mapping"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
	"github.com/keepmq/keepmq/internal/storage/engine"
	"github.com/keepmq/keepmq/internal/storage/store"
)

const (
	maxSuggestions = 20
	maxExamples    = 3
)

// A Suggestion is a type that would turn some unmapped topics into devices.
type Suggestion struct {
	Type     string
	Mapping  mapping.Mapping // with a preset, it has only that
	Devices  int             // how many it would find in the topics that were seen
	Examples []string        // some of those topics
}

// Suggest proposes types for the topics that belong to none. It knows the retained topics,
// and a sample of those that clients have published on since the server started. The
// suggestions overlap neither existing types nor each other.
func (s *Service) Suggest(ctx context.Context, a iam.Actor, org auth.OrgID) ([]Suggestion, error) {
	if err := s.Devices.MayMap(ctx, a, org); err != nil {
		return nil, err
	}
	ctx = store.ForOrg(ctx, string(org))
	spec, err := store.Read(ctx, s.DB, func(tx *store.Tx) (mapping.TableSpec, error) { return records.ReadTableSpec(ctx, tx, org) })
	if err != nil {
		return nil, err
	}
	types := spec.Types
	seen := s.seen.of(org)
	err = s.eachRetained(ctx, org, "#", func(m *engine.Message) {
		name := m.Topic.String()
		by, known := seen[name]
		if !known && (m.From.Kind == auth.System || len(name) > maxSeenTopic || len(seen) >= 2*maxSeen) {
			return
		}
		if !known {
			by.user = m.From.ID
		}
		by.saysPresence = bytes.EqualFold(m.Payload, []byte("online")) || bytes.EqualFold(m.Payload, []byte("offline"))
		seen[name] = by
	})
	if err != nil {
		return nil, err
	}
	return suggest(types, seen), nil
}

// A suggester adds types, one at a time, for the topics that are still unmapped.
type suggester struct {
	types    records.TypeMappings
	unmapped map[string]publisher
	found    []Suggestion
}

// suggest tries the presets first, because they know their topics better. It changes its arguments.
func suggest(types records.TypeMappings, seen map[string]publisher) []Suggestion {
	g := &suggester{types: types, unmapped: seen}
	table, err := mapping.NewTable(types)
	if err != nil {
		return nil
	}
	g.take(table, "")
	for _, p := range mapping.Presets {
		if g.recognises(p) {
			g.try(p.Name, mapping.Mapping{Preset: p.Name})
		}
	}
	for _, guess := range guessMappings(g.unmapped) {
		g.try(guess.name, guess.mapping)
	}
	return g.found
}

// recognises reports whether an unmapped topic is typical of a preset.
func (g *suggester) recognises(p mapping.Preset) bool {
	for _, signature := range p.Signatures {
		filter, err := topic.ParseFilter(strings.TrimPrefix(p.Mapping.Prefix+"/"+signature, "/"))
		if err != nil {
			continue
		}
		for text := range g.unmapped {
			name, err := topic.ParseName(text)
			if err == nil && filter.Match(name) {
				return true
			}
		}
	}
	return false
}

// try suggests a mapping if it is valid beside the types so far.
func (g *suggester) try(name string, m mapping.Mapping) {
	whole, err := m.WithPreset()
	if err != nil || whole.Check() != nil || len(g.found) == maxSuggestions {
		return
	}
	typ := g.freeName(name)
	g.types[typ] = &whole
	table, err := mapping.NewTable(g.types)
	if err != nil || table.Check(typ) != nil {
		delete(g.types, typ)
		return
	}
	s := g.take(table, typ)
	if len(s.Examples) == 0 {
		delete(g.types, typ)
		return
	}
	s.Mapping = m
	s.Mapping.ConvertIDs = s.Mapping.ConvertIDs || m.Preset == "" && hasInvalidID(table, s.Examples)
	g.found = append(g.found, s)
}

func hasInvalidID(table *mapping.Table, topics []string) bool {
	return slices.ContainsFunc(topics, func(text string) bool {
		name, _ := topic.ParseName(text) // take has parsed it before
		match, _ := table.Match(name)
		_, valid := mapping.Mapping{}.DeviceID(match.Device)
		return !valid
	})
}

// take removes the topics that a table maps, and returns the Suggestion that they make for one of its types.
func (g *suggester) take(table *mapping.Table, typ string) Suggestion {
	s := Suggestion{Type: typ}
	devices := map[string]bool{}
	for _, text := range slices.Sorted(maps.Keys(g.unmapped)) {
		name, err := topic.ParseName(text)
		match, mapped := table.Match(name)
		if err == nil && !mapped {
			continue
		}
		delete(g.unmapped, text)
		if match.Type != typ || match.Role == mapping.Ignore || match.Role == mapping.Commands || match.Role == mapping.State {
			continue
		}
		if len(s.Examples) < maxExamples {
			s.Examples = append(s.Examples, text)
		}
		if match.Role != mapping.Metadata {
			devices[match.Device] = true
		}
	}
	s.Devices = len(devices)
	return s
}

// freeName returns a name that no type has.
func (g *suggester) freeName(wanted string) string {
	if auth.CheckName("", wanted) != nil || len(wanted) > 30 || strings.HasPrefix(wanted, "-") || strings.HasPrefix(wanted, ".") {
		wanted = "device"
	}
	name := wanted
	for n := 2; ; n++ {
		if _, taken := g.types[name]; !taken {
			return name
		}
		name = fmt.Sprintf("%s-%d", wanted, n)
	}
}
