package arch

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"path/filepath"
	"strings"
	"testing"
)

// The limits of size. Split before you raise them.
const (
	maxFile  = 600 // lines
	maxFunc  = 100 // lines
	maxIface = 8   // methods
)

func TestShape(t *testing.T) {
	fset := token.NewFileSet()
	docs := map[string]int{}
	err := filepath.WalkDir("../../..", func(p string, d fs.DirEntry, err error) error {
		if p == "../../../bin" { // the tools that the tests unpack may bring Go files
			return fs.SkipDir
		}
		if err != nil || !strings.HasSuffix(p, ".go") || strings.HasSuffix(p, "_test.go") {
			return err
		}
		f, err := parser.ParseFile(fset, p, nil, parser.ParseComments)
		if err != nil || ast.IsGenerated(f) {
			return err
		}
		lines := func(n ast.Node) int { return fset.Position(n.End()).Line - fset.Position(n.Pos()).Line + 1 }
		dir := filepath.Dir(p)
		docs[dir] += 0
		if f.Doc != nil {
			docs[dir]++
		}
		if n := fset.File(f.Pos()).LineCount(); n > maxFile {
			t.Errorf("%s: %d lines, limit %d", p, n, maxFile)
		}
		ast.Inspect(f, func(n ast.Node) bool {
			switch n := n.(type) {
			case *ast.FuncDecl:
				if lines(n) > maxFunc {
					t.Errorf("%s: func %s has %d lines, limit %d", p, n.Name.Name, lines(n), maxFunc)
				}
			case *ast.InterfaceType:
				if n.Methods.NumFields() > maxIface {
					t.Errorf("%s: interface with %d methods, limit %d", fset.Position(n.Pos()), n.Methods.NumFields(), maxIface)
				}
			}
			return true
		})
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	for dir, n := range docs {
		if n != 1 {
			t.Errorf("%s: %d package comments, want 1", dir, n)
		}
	}
}
