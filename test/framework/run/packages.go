package main

import (
	"cmp"
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/base/testtier"
)

const modulePath = "github.com/keepmq/keepmq/"

// A testPackage is a folder of Go files, whatever their build tags.
type testPackage struct {
	dir        string // from the root of the repository
	tests      []*test
	testBytes  int  // the size of its test files
	concurrent bool // it or its tests use goroutines, channels or locks
	onStores   bool // its tests run on each store: TestMain calls dbtest.Main
	onProgram  bool // its tests start the built program
	properties bool // it has property tests, written with rapid
}

// A test is a top-level test, fuzz target or example.
type test struct {
	pkg    *testPackage
	name   string
	traits []testtier.Trait // its own and its package's
}

func (t *test) has(trait testtier.Trait) bool { return slices.Contains(t.traits, trait) }

// below reports whether dir is one of the folders, or in one.
func below(dir string, folders ...string) bool {
	return slices.ContainsFunc(folders, func(folder string) bool {
		folder = path.Clean(strings.TrimSuffix(folder, "..."))
		return folder == "." || strings.HasPrefix(dir+"/", folder+"/")
	})
}

// readPackages returns the packages of the module in root. Those with the most test code come
// first, so that no slow package is left to run alone at the end.
func readPackages(root string) ([]*testPackage, error) {
	var all []*testPackage
	err := fs.WalkDir(os.DirFS(root), ".", func(dir string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.IsDir() || dir == "." {
			return err
		}
		if outsideModule(root, dir) {
			return fs.SkipDir
		}
		files, err := fs.Glob(os.DirFS(root), dir+"/*.go")
		if err != nil || len(files) == 0 {
			return err
		}
		p, err := readPackage(root, dir, files)
		all = append(all, p)
		return err
	})
	if err != nil {
		return nil, err
	}
	slices.SortStableFunc(all, func(a, b *testPackage) int { return cmp.Compare(b.testBytes, a.testBytes) })
	return all, nil
}

// outsideModule reports whether a folder holds data, installed tools or another module.
func outsideModule(root, dir string) bool {
	name := path.Base(dir)
	if strings.HasPrefix(name, ".") || name == "testdata" || name == "node_modules" {
		return true
	}
	if slices.Contains([]string{"bin", "data", "dist", "edge-data", "backups"}, dir) {
		return true
	}
	_, err := os.Stat(filepath.Join(root, dir, "go.mod"))
	return err == nil
}

func readPackage(root, dir string, files []string) (*testPackage, error) {
	p := &testPackage{dir: dir}
	var shared []testtier.Trait
	for _, name := range files {
		file, err := parser.ParseFile(token.NewFileSet(), filepath.Join(root, name), nil, parser.SkipObjectResolution)
		if err != nil {
			return nil, err
		}
		p.noteUses(file)
		if !strings.HasSuffix(name, "_test.go") {
			continue
		}
		p.testBytes += int(file.FileEnd - file.FileStart)
		for _, decl := range file.Decls {
			fn, ok := decl.(*ast.FuncDecl)
			if !ok || fn.Body == nil {
				continue
			}
			traits, err := readMark(fn)
			if err != nil {
				return nil, fmt.Errorf("%s: %s: %w", name, fn.Name.Name, err)
			}
			if fn.Name.Name == "TestMain" {
				shared = traits
			} else if isTest(fn) {
				p.tests = append(p.tests, &test{pkg: p, name: fn.Name.Name, traits: traits})
			}
		}
	}
	for _, t := range p.tests {
		t.traits = append(t.traits, shared...)
	}
	return p, nil
}

func isTest(fn *ast.FuncDecl) bool {
	name := fn.Name.Name
	return fn.Recv == nil && (strings.HasPrefix(name, "Test") || strings.HasPrefix(name, "Fuzz") || strings.HasPrefix(name, "Example"))
}

// noteUses records whether a file uses concurrency, the stores, the built program or rapid.
func (p *testPackage) noteUses(file *ast.File) {
	for node := range ast.Preorder(file) {
		switch node := node.(type) {
		case *ast.GoStmt, *ast.ChanType:
			p.concurrent = true
		case *ast.ImportSpec:
			switch path.Base(strings.Trim(node.Path.Value, `"`)) {
			case "sync", "atomic", "httptest", "dbtest", "pgtest":
				p.concurrent = true
			case "rapid":
				p.properties = true
			case "server", "fixture":
				p.onProgram = p.onProgram || below(p.dir, "test")
			}
		case *ast.SelectorExpr:
			switch node.Sel.Name {
			case "Go", "AfterFunc", "Parallel":
				p.concurrent = true
			case "Main":
				p.onStores = p.onStores || types.ExprString(node) == "dbtest.Main"
			}
		}
	}
}

// readMark returns the traits in a function's call of testtier.Mark or testtier.MarkPackage. It returns an error for a call
// that it cannot interpret, because the test might then run in no part.
func readMark(fn *ast.FuncDecl) ([]testtier.Trait, error) {
	var traits []testtier.Trait
	for node := range ast.Preorder(fn.Body) {
		call, ok := node.(*ast.CallExpr)
		if !ok {
			continue
		}
		args := call.Args
		first := call.Pos() == fn.Body.List[0].Pos()
		isMain := fn.Name.Name == "TestMain"
		switch types.ExprString(call.Fun) {
		case "testtier.Mark":
			if !first || !isTest(fn) || isMain || len(args) == 0 {
				return nil, errors.New("testtier.Mark must be the first statement of a top-level test")
			}
			args = args[1:]
		case "testtier.MarkPackage":
			if !first || !isMain {
				return nil, errors.New("testtier.MarkPackage must be the first statement of TestMain")
			}
		default:
			continue
		}
		for _, arg := range args {
			name, ok := strings.CutPrefix(types.ExprString(arg), "testtier.")
			if !ok {
				return nil, fmt.Errorf("write the trait %s as a constant of package testtier", name)
			}
			traits = append(traits, testtier.Trait(name))
		}
	}
	return traits, nil
}
