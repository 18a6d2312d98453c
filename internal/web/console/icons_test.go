package console

import (
	"regexp"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
)

func TestIcons(t *testing.T) {
	all, err := files.ReadDir("icons")
	require.OK(t, err)
	shapes := regexp.MustCompile(`^<svg [^>]+>(<(path|circle|ellipse|rect|line|polyline|polygon)( (d|[cr]?[xy][12]?|r|width|height|points|fill)="[^"<>]*")+ ?/> )+</svg>$`)
	for _, file := range all {
		markup, err := icon(strings.TrimSuffix(file.Name(), ".svg"))
		if err != nil || !shapes.MatchString(string(markup)) {
			t.Errorf("%s has more than shapes: %s, %v", file.Name(), markup, err)
		}
	}
	if _, err := icon("no-such-icon"); err == nil {
		t.Error("an unknown icon is no error")
	}
}
