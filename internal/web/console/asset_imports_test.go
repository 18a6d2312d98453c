package console_test

import (
	"io/fs"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
)

// scriptImport matches static imports, dynamic imports and re-exports of another asset.
var scriptImport = regexp.MustCompile(`\b(?:from|import)\s*\(?\s*["'](?:\./|/assets/)([^"']+)["']`)

// In a cycle of imports, the order in which modules start depends on which of them a page loads first.
func TestScriptsImportInNoCycle(t *testing.T) {
	t.Parallel()
	assets := os.DirFS("assets")
	scripts, err := fs.Glob(assets, "*.js")
	require.OK(t, err)
	checked := map[string]bool{}
	var visit func(name string, path []string)
	visit = func(name string, path []string) {
		if slices.Contains(path, name) {
			t.Fatalf("a cycle of imports: %s > %s", strings.Join(path, " > "), name)
		}
		if checked[name] {
			return
		}
		checked[name] = true
		text, err := fs.ReadFile(assets, name)
		if err != nil {
			t.Fatalf("an import of %v: %v", path, err)
		}
		for _, match := range scriptImport.FindAllStringSubmatch(string(text), -1) {
			visit(match[1], append(path, name))
		}
	}
	visit("board.js", nil)
	if !checked["merge.js"] || !checked["board-layout.js"] {
		t.Fatal("the pattern misses a static or a dynamic import of board.js")
	}
	for _, name := range scripts {
		visit(name, nil)
	}
}
