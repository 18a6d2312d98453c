package arch

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// The README leads to every page of the manual, and no link leads to a missing file.
func TestManualLinks(t *testing.T) {
	const readme = "../../../README.md"
	pages, err := filepath.Glob("../../../docs/*.md")
	if err != nil {
		t.Fatal(err)
	}
	link := regexp.MustCompile(`\]\(([\w./-]+)[#)]`)
	listed := map[string]bool{readme: true}
	for _, page := range append([]string{readme}, pages...) {
		text, err := os.ReadFile(page)
		if err != nil {
			t.Fatal(err)
		}
		if !listed[page] {
			t.Errorf("add %s to the table in README.md", strings.TrimPrefix(page, "../../../"))
		}
		for _, m := range link.FindAllSubmatch(text, -1) {
			target := filepath.Join(filepath.Dir(page), string(m[1]))
			if _, err := os.Stat(target); err != nil {
				t.Errorf("%s: %v", page, err)
			}
			listed[target] = listed[target] || page == readme
		}
	}
}
