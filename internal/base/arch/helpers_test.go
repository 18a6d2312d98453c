package arch

import (
	"fmt"
	"go/ast"
	"go/types"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
)

const (
	ownErrorHelper = "this function repeats require.OK or require.Value; use those"
	ownWaitHelper  = "this function has its own wait loop; use require.Eventually or require.Poll"
	oldErrorHelper = "this helper is for the old files only; use require.OK or require.Value"
)

// ownHelpers are the functions that package require cannot replace, each with the reason.
var ownHelpers = map[string]string{
	"internal/iam/iamtest/checks.go Check":           "old files of other packages call it",
	"test/e2e/manual/reader_test.go eventually":      "each attempt may run a page's commands again, so it pauses longer",
	"test/robustness/cluster/fleet_rig_test.go poll": "some callers compare two measurements at a fixed interval",
	"test/robustness/sim/machine/disk.go check":      "the simulated disk has no test to end",
	"test/robustness/sim/scenario/run_test.go retry": "it pauses for simulated seconds, to save real time",
}

func TestTestsShareHelpers(t *testing.T) {
	old := oldFiles(t)
	for _, file := range sourceFiles(t) {
		if old[file.path] || !isTestCode(file.path) || below(file.path, "internal/base/require") {
			continue
		}
		for _, finding := range copiedHelpers(file) {
			t.Error(finding)
		}
	}
}

func TestHelperRules(t *testing.T) {
	for source, want := range map[string]string{
		`func ok(t *testing.T, err error) { t.Helper(); if err != nil { t.Fatal(err) } }`:         ownErrorHelper,
		`func (w *world) check(e error) { if e != nil { w.t.Fatal(e) } }`:                         ownErrorHelper,
		`func (w *world) check(err error) { w.t.Helper(); require.OK(w.t, err) }`:                 ownErrorHelper,
		`func get[T any](v T, err error) T { if err != nil { panic(err) }; return v }`:            ownErrorHelper,
		`func f() { check := func(err error) { if err != nil { t.Fatal(err) } } }`:                ownErrorHelper,
		`func (e *end) check(err error) { if err != nil { e.t.Fatalf("%s: %v", e.name, err) } }`:  "",
		`func keep(db *DB, err error) *DB { require.OK(t, err); t.Cleanup(db.Close); return db }`: "",
		`func f() { publish(func(err error) { require.OK(t, err) }) }`:                            "",
		`func until(done func() bool) { for !done() { time.Sleep(time.Second) } }`:                ownWaitHelper,
		`func retry(try func() error) { for tick := time.Tick(1); try() != nil; <-tick {} }`:      ownWaitHelper,
		`func until(done func() bool) { if !require.Poll(time.Minute, done) { t.Fatal(log) } }`:   "",
		`func twice(step func() error) { for range 2 { require.OK(t, step()) } }`:                 "",
		`func f() { must(t, err) }`:          oldErrorHelper,
		`func f() { iamtest.Check(t, err) }`: oldErrorHelper,
	} {
		file, err := parseSource("new_test.go", "package p\n"+source)
		require.OK(t, err)
		got := strings.TrimPrefix(strings.Join(copiedHelpers(file), "\n"), "new_test.go:2: ")
		if got != want {
			t.Errorf("%s: got %q, want %q", source, got, want)
		}
	}
}

// isTestCode reports whether a file is a test, or part of a package that only tests use.
func isTestCode(file string) bool {
	return strings.HasSuffix(file, "_test.go") || strings.HasSuffix(path.Dir(file), "test") || below(file, "test")
}

// copiedHelpers returns a message for each place where the file declares or calls a substitute for package require.
func copiedHelpers(file sourceFile) []string {
	var findings []string
	report := func(n ast.Node, rule string) {
		findings = append(findings, fmt.Sprintf("%s:%d: %s", file.path, file.lines.Line(n.Pos()), rule))
	}
	checkFunc := func(name string, signature *ast.FuncType, body *ast.BlockStmt) {
		switch {
		case body == nil || ownHelpers[file.path+" "+name] != "":
		case onlyFailsOnError(signature, body):
			report(signature, ownErrorHelper)
		case pollsParameter(signature, body):
			report(signature, ownWaitHelper)
		}
	}
	for n := range ast.Preorder(file.syntax) {
		switch n := n.(type) {
		case *ast.FuncDecl:
			checkFunc(n.Name.Name, n.Type, n.Body)
		case *ast.AssignStmt:
			if literal, ok := n.Rhs[0].(*ast.FuncLit); ok {
				checkFunc(types.ExprString(n.Lhs[0]), literal.Type, literal.Body)
			}
		case *ast.CallExpr:
			if slices.Contains([]string{"must", "noError", "iamtest.Check"}, types.ExprString(n.Fun)) {
				report(n, oldErrorHelper)
			}
		}
	}
	return findings
}

// parameters returns the names of the parameters that have one of the given types.
func parameters(signature *ast.FuncType, ofTypes ...string) []string {
	var names []string
	for _, field := range signature.Params.List {
		if slices.Contains(ofTypes, types.ExprString(field.Type)) {
			for _, name := range field.Names {
				names = append(names, name.Name)
			}
		}
	}
	return names
}

// onlyFailsOnError reports whether a function takes an error, and does nothing but end the test with it.
func onlyFailsOnError(signature *ast.FuncType, body *ast.BlockStmt) bool {
	errors := parameters(signature, "error")
	if len(errors) != 1 {
		return false
	}
	failure := regexp.MustCompile(`^(panic\(|.*\.Fatal\(|require\.OK\(.*, )` + errors[0] + `\)$`)
	fails := false
	for n := range ast.Preorder(body) {
		call, ok := n.(*ast.CallExpr)
		if !ok {
			continue
		}
		if text := types.ExprString(call); failure.MatchString(text) {
			fails = true
		} else if !strings.HasSuffix(text, ".Helper()") {
			return false
		}
	}
	return fails
}

// pollsParameter reports whether a function uses a timer, and calls a condition from its parameters in a loop.
func pollsParameter(signature *ast.FuncType, body *ast.BlockStmt) bool {
	if !callsAny(body, "time.Sleep", "time.After", "time.Tick", "time.NewTicker") {
		return false
	}
	conditions := parameters(signature, "func() bool", "func() error")
	for n := range ast.Preorder(body) {
		if loop, ok := n.(*ast.ForStmt); ok && callsAny(loop, conditions...) {
			return true
		}
	}
	return false
}

func callsAny(root ast.Node, functions ...string) bool {
	for n := range ast.Preorder(root) {
		if call, ok := n.(*ast.CallExpr); ok && slices.Contains(functions, types.ExprString(call.Fun)) {
			return true
		}
	}
	return false
}
