package mapping

import (
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/safetext"
)

// A Preset is the mapping of a well-known firmware or network server. Package payload
// has a decoder for each.
type Preset struct {
	Name  string // stored
	Title string
	// Mapping has the usual Prefix, and templates that lack it.
	Mapping Mapping
	// Signatures are filters, without the prefix, by which its devices are recognised.
	Signatures []string
	// Common are filters of whole topics on which the firmware cannot be kept from publishing.
	// A confined device may publish there, so its decoder must not trust any message on them.
	Common []string
	// Unprefixed are filters of metadata that the firmware publishes without its prefix, so that types share them.
	Unprefixed []string
	// Shared says that one client speaks for many devices, so that they cannot be confined.
	Shared bool
	// Tags says that its messages have the tags of their device.
	Tags bool
	// Discovers says that devices announce their topics. The decoder then also sees
	// every message that no template matches.
	Discovers bool
	// Adopts is for a preset that an organisation can have from its start. Its retained messages always register devices.
	Adopts bool
}

// PresetNamed returns a preset, and reports whether it exists.
func PresetNamed(name string) (Preset, bool) {
	i := slices.IndexFunc(Presets, func(p Preset) bool { return p.Name == name })
	if i < 0 {
		return Preset{}, false
	}
	return Presets[i], true
}

// Shared reports whether one client speaks for many devices of the mapping's type.
func (m Mapping) Shared() bool {
	preset, _ := PresetNamed(m.Preset)
	return preset.Shared
}

// Adopts reports whether the type's retained messages always register devices.
func (m Mapping) Adopts() bool {
	if m.Preset == "" { // it is asked for every message
		return false
	}
	preset, _ := PresetNamed(m.Preset)
	return preset.Adopts
}

func unknownPreset(name string) error {
	var names []string
	for _, p := range Presets {
		names = append(names, p.Name)
	}
	return errs.E(errs.Invalid, "preset: %s is unknown; choose one of %s", safetext.Quote(safetext.Chars(name, 40)), strings.Join(names, ", "))
}

// WithPreset returns m with its preset's values in place of those that it leaves empty.
func (m Mapping) WithPreset() (Mapping, error) {
	if m.Preset == "" {
		return m, nil
	}
	p, ok := PresetNamed(strings.ToLower(m.Preset))
	if !ok {
		return m, unknownPreset(m.Preset)
	}
	m.Preset, m.Prefix = p.Name, strings.TrimSuffix(m.Prefix, "/")
	if m.Prefix == "" {
		m.Prefix = p.Mapping.Prefix
	}
	if strings.ContainsAny(m.Prefix, "+#{}") {
		return m, errs.E(errs.Invalid, "prefix: give fixed levels such as site/hall, without wildcards or placeholders")
	}
	m.Events = m.orPrefixed(m.Events, p.Mapping.Events)
	m.Presence = m.orPrefixed(m.Presence, p.Mapping.Presence)
	m.Commands = m.orPrefixed(m.Commands, p.Mapping.Commands)
	m.Metadata = m.orPrefixed(m.Metadata, p.Mapping.Metadata)
	m.Ignore = m.orPrefixed(m.Ignore, p.Mapping.Ignore)
	if m.OfflineAfter == 0 {
		m.OfflineAfter = p.Mapping.OfflineAfter
	}
	m.ConvertIDs = m.ConvertIDs || p.Mapping.ConvertIDs && !m.Confine
	return m, nil
}

func (m Mapping) orPrefixed(own, preset []string) []string {
	if len(own) > 0 {
		return own
	}
	var texts []string
	for _, text := range preset {
		if m.Prefix != "" {
			text = m.Prefix + "/" + text
		}
		texts = append(texts, text)
	}
	return texts
}
