package config

import (
	"net/url"
	"regexp"
	"strings"
)

// Map configures the maps of dashboards.
type Map struct {
	// Tiles is the URL from which browsers load the map, such as `https://tiles.example.com/{z}/{x}/{y}.png`.
	// If empty, maps show the outlines of countries and load nothing from other sites.
	Tiles string `yaml:"tiles"`
	// Attribution is the credit that the tile server asks for, as plain text.
	Attribution string `yaml:"attribution"`
}

// plainHost matches the hosts that are safe to put into a content security policy.
var plainHost = regexp.MustCompile(`^[A-Za-z0-9.-]+(:[0-9]+)?$`)

// validate reports every mistake in m to fail.
func (m Map) validate(fail func(format string, args ...any)) {
	if m.Tiles == "" {
		return
	}
	u, err := url.Parse(m.Tiles)
	rest := strings.NewReplacer("{z}", "", "{x}", "", "{y}", "").Replace(m.Tiles)
	hasPlaces := len(m.Tiles)-len(rest) == len("{z}{x}{y}") && !strings.ContainsAny(rest, "{}")
	if err != nil || u.Scheme != "https" || u.User != nil || !plainHost.MatchString(u.Host) || !hasPlaces {
		fail("map.tiles: it is not a URL such as https://tiles.example.com/{z}/{x}/{y}.png, with no other placeholder")
	}
}
