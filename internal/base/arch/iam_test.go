package arch

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"path"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
)

// A function of iam that takes a *Service is a step for other parts of iam, and may skip
// permission checks. The other areas must use the service's methods.
func TestStepsOfIAMStayInside(t *testing.T) {
	steps := map[string]bool{} // by import path and name
	for name, file := range parseFolder(t, "../../iam") {
		folder := strings.TrimPrefix(path.Dir(name), "../../")
		for _, decl := range file.Decls {
			if fn, ok := decl.(*ast.FuncDecl); ok && fn.Recv == nil && takesService(fn) {
				steps[modulePath+"internal/"+folder+"."+fn.Name.Name] = true
			}
		}
	}
	if !steps[modulePath+"internal/iam/applications.Insert"] {
		t.Fatal("applications.Insert is not among the steps: this test looks at the wrong functions")
	}
	for name, file := range parseFolder(t, "../..") {
		if strings.HasPrefix(name, "../../iam/") {
			continue
		}
		for _, used := range qualifiedNames(file) {
			if steps[used] {
				t.Errorf("%s must not use %s, which may skip permission checks; call a method of the service", name, used)
			}
		}
	}
}

// parseFolder parses the Go files in and below a folder, except tests.
func parseFolder(t *testing.T, folder string) map[string]*ast.File {
	t.Helper()
	files := map[string]*ast.File{}
	err := filepath.WalkDir(folder, func(name string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(name, ".go") || strings.HasSuffix(name, "_test.go") {
			return err
		}
		files[filepath.ToSlash(name)], err = parser.ParseFile(token.NewFileSet(), name, nil, parser.SkipObjectResolution)
		return err
	})
	require.OK(t, err)
	return files
}

// takesService reports whether a function has a parameter of the type *Service.
func takesService(fn *ast.FuncDecl) bool {
	for _, param := range fn.Type.Params.List {
		pointer, ok := param.Type.(*ast.StarExpr)
		if !ok {
			continue
		}
		if name, ok := pointer.X.(*ast.Ident); ok && name.Name == "Service" {
			return true
		}
	}
	return false
}

// qualifiedNames returns what a file uses of other packages, each as import path and name.
func qualifiedNames(file *ast.File) []string {
	imported := map[string]string{}
	for _, spec := range file.Imports {
		importPath, _ := strconv.Unquote(spec.Path.Value) // the parser has checked it
		name := path.Base(importPath)
		if spec.Name != nil {
			name = spec.Name.Name
		}
		imported[name] = importPath
	}
	var names []string
	for node := range ast.Preorder(file) {
		selector, ok := node.(*ast.SelectorExpr)
		if !ok {
			continue
		}
		if name, ok := selector.X.(*ast.Ident); ok && imported[name.Name] != "" {
			names = append(names, imported[name.Name]+"."+selector.Sel.Name)
		}
	}
	return names
}
