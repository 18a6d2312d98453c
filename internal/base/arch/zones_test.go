package arch

import (
	"go/ast"
	"strings"
	"testing"
)

// The standard library would take a zone from the machine's files, which may be years old.
func TestZonesAreLoadedInOnePlace(t *testing.T) {
	for _, file := range sourceFiles(t) {
		if strings.HasSuffix(file.path, "_test.go") || below(file.path, "internal/base/zones") || !below(file.path, "internal", "cmd", "client") {
			continue
		}
		for node := range ast.Preorder(file.syntax) {
			if selected, ok := node.(*ast.SelectorExpr); ok && selected.Sel.Name == "LoadLocation" {
				t.Errorf("%s uses LoadLocation; use zones.Load", file.path)
			}
		}
	}
}
