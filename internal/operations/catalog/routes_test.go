package catalog_test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/edge/link"
	"github.com/keepmq/keepmq/internal/iam/registry"
	"github.com/keepmq/keepmq/internal/integration/compat"
	"github.com/keepmq/keepmq/internal/integration/compat/cloudmqtt"
	"github.com/keepmq/keepmq/internal/integration/compat/watson"
	"github.com/keepmq/keepmq/internal/operations/catalog"
	"github.com/keepmq/keepmq/internal/storage/resource"
)

// A route is a method, and a path as resource.RoutePath writes it.
type route struct{ method, path string }

// describedRoutes returns those of the OpenAPI document. Package client has a method for each, which a test of the API ensures.
func describedRoutes(t *testing.T) (all []route) {
	t.Helper()
	source, err := os.ReadFile("../../../client/operations.go")
	require.OK(t, err)
	text := regexp.MustCompile(`"\+url\.PathEscape\(\w+\)`).ReplaceAllString(string(source), `*"`)
	text = strings.ReplaceAll(text, `"+"`, "")
	for _, match := range regexp.MustCompile(`"([A-Z]+)", "(/[^"]*)`).FindAllStringSubmatch(text, -1) {
		all = append(all, route{match[1], resource.RoutePath(match[2])})
	}
	if len(all) < len(catalog.Parts) {
		t.Fatalf("found only %d routes", len(all))
	}
	return all
}

// compatRoutes returns those of Watson's and CloudMQTT's APIs.
func compatRoutes() (all []route) {
	unused := &registry.Registry{}
	instance, account := cloudmqtt.Faces(cloudmqtt.Config{Registry: unused})
	for _, face := range []compat.Face{watson.Face(watson.Config{Registry: unused}), instance, account} {
		for _, r := range face.Routes {
			all = append(all, route{r.Method, resource.RoutePath(face.Base + r.Path)})
		}
	}
	return all
}

// muxRoutes returns those that a package adds to a ServeMux directly. A mux cannot list them, so it reads the source.
func muxRoutes(t *testing.T, folder string) (all []route) {
	t.Helper()
	names, err := filepath.Glob("../../" + folder + "/*.go")
	require.OK(t, err)
	constants := map[string]ast.Expr{}
	var patterns []ast.Expr
	for _, name := range names {
		if strings.HasSuffix(name, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(token.NewFileSet(), name, nil, parser.SkipObjectResolution)
		require.OK(t, err)
		for node := range ast.Preorder(file) {
			if spec, ok := node.(*ast.ValueSpec); ok && len(spec.Values) == 1 {
				constants[spec.Names[0].Name] = spec.Values[0]
			}
			if call, ok := node.(*ast.CallExpr); ok && len(call.Args) == 2 && strings.Contains(types.ExprString(call.Fun), "mux.Handle") {
				patterns = append(patterns, call.Args[0])
			}
		}
	}
	if len(patterns) == 0 {
		t.Fatalf("found no routes in %s", folder)
	}
	for _, pattern := range patterns {
		method, path, _ := strings.Cut(textOf(pattern, constants), "/")
		all = append(all, route{strings.TrimSpace(method), resource.RoutePath("/" + path)})
	}
	return all
}

// textOf evaluates a sum of strings and constants. It writes /* for what it does not know.
func textOf(e ast.Expr, constants map[string]ast.Expr) string {
	switch e := e.(type) {
	case *ast.BasicLit:
		return strings.Trim(e.Value, `"`)
	case *ast.BinaryExpr:
		return textOf(e.X, constants) + textOf(e.Y, constants)
	case *ast.Ident:
		return textOf(constants[e.Name], constants)
	case *ast.SelectorExpr:
		if types.ExprString(e) == "link.Path" {
			return link.Path
		}
	}
	return "/*"
}

func TestEveryRouteBelongsToAResource(t *testing.T) {
	t.Parallel()
	all := slices.Concat(describedRoutes(t), compatRoutes())
	for _, folder := range []string{"web/api", "ota/deviceapi", "broker"} {
		all = append(all, muxRoutes(t, folder)...)
	}
	all = append(all, route{http.MethodGet, "/pki"}) // api.Published answers without a mux
	aboutTheAPI := []string{"/", "/{$}", "/openapi.json"}
	for _, r := range all {
		if _, ok := catalog.OfRoute(r.path); !ok && !slices.Contains(aboutTheAPI, r.path) {
			t.Errorf("%s %s belongs to no resource; add it to Routes in the resources.go of its service", r.method, r.path)
		}
	}
	for _, owner := range catalog.Resources {
		for prefix := range strings.FieldsSeq(owner.Routes + " " + owner.Views) {
			if !slices.ContainsFunc(all, func(r route) bool { return strings.HasPrefix(r.path+"/", prefix+"/") }) {
				t.Errorf("%s declares %s, which no API has", owner.Name, prefix)
			}
		}
	}
}

func TestEveryRouteIsExportedOrAView(t *testing.T) {
	t.Parallel()
	for _, r := range describedRoutes(t) {
		if r.method != http.MethodGet || !strings.HasPrefix(r.path, "org/") {
			continue
		}
		owner, _ := catalog.OfRoute(r.path)
		known := strings.Fields(owner.Views)
		for _, p := range owner.Export {
			list := resource.RoutePath("org" + strings.ReplaceAll(p.Path, "{type}:{id}", "{device}"))
			known = append(known, list, list+"/*", list+"/*/*", resource.RoutePath("org"+p.Detail))
		}
		if !slices.Contains(known, r.path) {
			t.Errorf("GET %s is neither in the Export nor in the Views of the resource %q", r.path, owner.Name)
		}
	}
}
