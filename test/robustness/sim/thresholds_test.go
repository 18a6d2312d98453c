//go:build linux

package sim

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
)

// A threshold gives one of the product's constants another value in the simulator.
type threshold struct{ pkg, name, value string }

var thresholds = []threshold{
	// A few dozen sessions take many rounds to resume.
	{"internal/cluster/sessionlink", "roundSize", "1"},
	{"internal/cluster/sessionlink", "eagerSubscribers", "0"},
	// A few dozen clients are never balanced well enough.
	{"internal/cluster", "tolerancePercent", "0"},
	{"internal/cluster", "toleranceClients", "0"},
	// A run of minutes compacts its logs and needs snapshots, as a real cluster does in hours.
	{"internal/cluster/group", "compactAge", "20 * time.Second"},
	{"internal/cluster/group", "keepAlways", "4 << 10"},
	{"internal/cluster/group", "keepForLagging", "32 << 10"},
}

// setThresholds applies all thresholds to sources, which holds the changed files by their paths.
func setThresholds(t *testing.T, sources map[string]string) {
	t.Helper()
	for _, x := range thresholds {
		require.OK(t, x.set(sources, moduleRoot(t)))
	}
}

// set finds the constant by its name in any file of its package, and replaces its value.
func (x threshold) set(sources map[string]string, root string) error {
	paths, err := filepath.Glob(filepath.Join(root, x.pkg, "*.go"))
	if err != nil {
		return err
	}
	for _, path := range paths {
		if strings.HasSuffix(path, "_test.go") {
			continue
		}
		files := token.NewFileSet()
		var changed any // nil makes the parser read the file
		if text, ok := sources[path]; ok {
			changed = text
		}
		file, err := parser.ParseFile(files, path, changed, parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		value := constantValue(file, x.name)
		if value == nil {
			continue
		}
		if err := load(sources, path); err != nil {
			return err
		}
		start, end := files.Position(value.Pos()).Offset, files.Position(value.End()).Offset
		sources[path] = sources[path][:start] + x.value + sources[path][end:]
		return nil
	}
	return fmt.Errorf("%s has no constant %s; update the simulator's thresholds", x.pkg, x.name)
}

// constantValue returns the expression of a package-level constant, or nil.
func constantValue(file *ast.File, name string) ast.Expr {
	for _, declaration := range file.Decls {
		constants, ok := declaration.(*ast.GenDecl)
		if !ok || constants.Tok != token.CONST {
			continue
		}
		for _, spec := range constants.Specs {
			spec := spec.(*ast.ValueSpec)
			for i, value := range spec.Values {
				if spec.Names[i].Name == name {
					return value
				}
			}
		}
	}
	return nil
}

func TestThresholdsAreSetByName(t *testing.T) {
	root, sources := moduleRoot(t), map[string]string{}
	setThresholds(t, sources)
	text := strings.Join(strings.Fields(sources[filepath.Join(root, "internal/cluster/group/compact.go")]), " ")
	for _, want := range []string{"keepAlways = 4 << 10", "keepForLagging = 32 << 10"} {
		if !strings.Contains(text, want) {
			t.Errorf("the changed source lacks %q", want)
		}
	}
	unknown := threshold{"internal/cluster/group", "noSuchConstant", "1"}
	if unknown.set(sources, root) == nil {
		t.Error("an unknown constant is accepted")
	}
}
