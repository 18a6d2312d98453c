package arch

import (
	"go/ast"
	"path"
	"strings"
	"testing"
)

const maxIface = 8 // methods

// Each package has one package comment, and no interface is so large that it is hard to implement.
func TestShape(t *testing.T) {
	docs := map[string]int{}
	for _, file := range sourceFiles(t) {
		if strings.HasSuffix(file.path, "_test.go") || ast.IsGenerated(file.syntax) {
			continue
		}
		dir := path.Dir(file.path)
		docs[dir] += 0
		if file.syntax.Doc != nil {
			docs[dir]++
		}
		for node := range ast.Preorder(file.syntax) {
			if n, ok := node.(*ast.InterfaceType); ok && n.Methods.NumFields() > maxIface {
				t.Errorf("%s:%d: interface with %d methods, limit %d", file.path, file.lines.Line(n.Pos()), n.Methods.NumFields(), maxIface)
			}
		}
	}
	for dir, n := range docs {
		if n != 1 {
			t.Errorf("%s: %d package comments, want 1", dir, n)
		}
	}
}
