package console

import (
	"slices"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/docs"
	"github.com/keepmq/keepmq/internal/web/manual"
)

func TestEveryPageHasAManualSection(t *testing.T) {
	t.Parallel()
	rows := slices.Clone(installation)
	for _, subject := range navigation {
		rows = append(rows, subject.Rows...)
	}
	for _, row := range rows {
		if manualSections[row.Path] == "" {
			t.Errorf("add %s to manualSections", row.Path)
		}
	}

	pages := manual.New(docs.Files)
	for path, section := range manualSections {
		name, anchor, _ := strings.Cut(section, "#")
		page, err := pages.Page(strings.TrimSuffix(name, ".md"))
		if err != nil || anchor != "" && !page.Has(anchor) {
			t.Errorf("%s links to docs/%s, which is missing", path, section)
		}
	}

	for here, want := range map[string]string{
		"/rollouts/0193": "/manual/guides/rollouts",
		"/edge/fleets":   "/manual/guides/edge-fleets",
		"/teams/crew":    "/manual/guides/access#roles-groups-and-teams",
		"/unknown":       "/manual/concepts",
		"":               "/manual/concepts",
	} {
		if got := (frame{Here: here}).Help(); got != want {
			t.Errorf("the help for %q is %s, want %s", here, got, want)
		}
	}
}
