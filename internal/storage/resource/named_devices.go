package resource

import (
	"regexp"
	"slices"
	"strings"
)

// A topic filter or a condition can name a device too. These functions return the Use.Target of each: TYPE:ID, or the ID alone
// if the type is not certain. A word that is no device's ID matches nothing, so they rather return too much.

// DevicesInFilter returns the devices that a topic filter may name.
func DevicesInFilter(filter string) []string {
	levels := strings.Split(filter, "/")
	isWildcard := func(level string) bool { return level == "+" || level == "#" }
	if levels[0] != "iot-2" {
		return slices.DeleteFunc(levels, isWildcard)
	}
	switch {
	case len(levels) < 5 || levels[3] != "id" || isWildcard(levels[4]):
		return nil
	case isWildcard(levels[2]):
		return []string{levels[4]}
	}
	return []string{levels[2] + ":" + levels[4]}
}

var (
	// idComparison matches a comparison of the id with a value, or with a list of them.
	idComparison = regexp.MustCompile(`(?i)(?:^|[^\w.])id\s*(?:==?|in\b)\s*(\([^)]*\)|\[[^\]]*\]|[^\s)]+)`)
	idInValues   = regexp.MustCompile(`[^\s"',()\[\]]+`)
)

// DevicesInCondition returns the devices that a condition on devices names by their ID.
func DevicesInCondition(where string) (ids []string) {
	for _, match := range idComparison.FindAllStringSubmatch(where, -1) {
		ids = append(ids, idInValues.FindAllString(match[1], -1)...)
	}
	return ids
}
