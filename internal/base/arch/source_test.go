package arch

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
)

const repository = "../../.."

// A sourceFile is a parsed Go file.
type sourceFile struct {
	path   string // from the root of the repository
	text   string
	syntax *ast.File
	lines  *token.File
}

func parseSource(path, text string) (sourceFile, error) {
	fset := token.NewFileSet()
	syntax, err := parser.ParseFile(fset, path, text, parser.ParseComments|parser.SkipObjectResolution)
	if err != nil {
		return sourceFile{}, err
	}
	return sourceFile{path: path, text: text, syntax: syntax, lines: fset.File(syntax.Pos())}, nil
}

var parseRepository = sync.OnceValues(func() ([]sourceFile, error) {
	var all []sourceFile
	for _, folder := range []string{"bench", "client", "cmd", "deploy", "internal", "test", "tools"} {
		err := fs.WalkDir(os.DirFS(repository), folder, func(path string, entry fs.DirEntry, err error) error {
			if err != nil {
				return err
			}
			if entry.Name() == "node_modules" {
				return fs.SkipDir
			}
			if !strings.HasSuffix(path, ".go") {
				return nil
			}
			text, err := os.ReadFile(filepath.Join(repository, path))
			if err != nil {
				return err
			}
			file, err := parseSource(path, string(text))
			if err != nil {
				return err
			}
			if !ast.IsGenerated(file.syntax) {
				all = append(all, file)
			}
			return nil
		})
		if err != nil {
			return nil, err
		}
	}
	return all, nil
})

// sourceFiles returns the Go files that are written by hand, tests included.
func sourceFiles(t *testing.T) []sourceFile {
	t.Helper()
	all, err := parseRepository()
	require.OK(t, err)
	return all
}
