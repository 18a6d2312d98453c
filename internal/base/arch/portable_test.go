package arch

import (
	"bytes"
	"encoding/json"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"os/exec"
	"path/filepath"
	"runtime/debug"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/base/testtier"
)

// TestOtherSystems keeps keepmq compiling for macOS and Windows. Compiling takes minutes
// for each, so it only checks types: of our packages in full, and of libraries' declarations.
func TestOtherSystems(t *testing.T) {
	testtier.Mark(t, testtier.Slow)
	sourceFiles(t) // so that a new file invalidates the cached result

	// Most of what the checker allocates stays in use, so collecting often only costs time.
	defer debug.SetGCPercent(debug.SetGCPercent(400))
	for system, arch := range map[string]string{"windows": "arm64", "darwin": "arm64"} {
		t.Run(system, func(t *testing.T) {
			list := exec.Command("go", "list", "-deps", "-json=ImportPath,Dir,GoFiles,ImportMap", modulePath+"cmd/keepmq")
			list.Env = append(os.Environ(), "GOOS="+system, "GOARCH="+arch, "CGO_ENABLED=0")
			var stderr bytes.Buffer
			list.Stderr = &stderr
			out, err := list.Output()
			if err != nil {
				t.Fatalf("go list: %v\n%s", err, &stderr)
			}
			files := token.NewFileSet()
			checked := map[string]*types.Package{"unsafe": types.Unsafe}
			for listed := json.NewDecoder(bytes.NewReader(out)); listed.More(); { // each comes after its imports
				p := listedPackage{checked: checked}
				require.OK(t, listed.Decode(&p))
				if checked[p.ImportPath] == nil {
					checked[p.ImportPath] = p.check(t, files, arch)
				}
			}
		})
	}
}

// A listedPackage is a package as go list describes it for one system.
type listedPackage struct {
	ImportPath, Dir string
	GoFiles         []string
	ImportMap       map[string]string // the standard library's vendored packages

	checked map[string]*types.Package
}

// Import implements types.Importer.
func (p listedPackage) Import(path string) (*types.Package, error) {
	if vendored, ok := p.ImportMap[path]; ok {
		path = vendored
	}
	return p.checked[path], nil
}

func (p listedPackage) check(t *testing.T, files *token.FileSet, arch string) *types.Package {
	var parsed []*ast.File
	for _, name := range p.GoFiles {
		file, err := parser.ParseFile(files, filepath.Join(p.Dir, name), nil, parser.SkipObjectResolution)
		require.OK(t, err)
		parsed = append(parsed, file)
	}
	config := types.Config{
		Importer:         p,
		Sizes:            types.SizesFor("gc", arch),
		IgnoreFuncBodies: !strings.HasPrefix(p.ImportPath, modulePath),
		Error:            func(err error) { t.Error(err) },
	}
	result, _ := config.Check(p.ImportPath, files, parsed, nil) // config.Error has reported it
	return result
}
