package arch

import (
	"go/ast"
	"go/token"
	"regexp"
	"strconv"
	"strings"
	"testing"
)

// actionText matches the name of an audit action, or its beginning.
var actionText = regexp.MustCompile(`^[a-z][a-z_-]*\.[a-z._-]*$`)

// Containment follows the actions that open a way in or out. So that a new one cannot be forgotten,
// each action in the source must be declared by a resource.
func TestAuditActionsAreDeclared(t *testing.T) {
	var files []sourceFile
	for _, file := range sourceFiles(t) {
		if strings.HasPrefix(file.path, "internal/") && !strings.HasSuffix(file.path, "_test.go") {
			files = append(files, file)
		}
	}
	positions := actionParameters(files)
	actions := declaredNames(t, "Actions")
	found := 0
	for _, file := range files {
		for node := range ast.Preorder(file.syntax) {
			for _, expression := range actionExpressions(node, positions) {
				for _, literal := range stringsIn(expression) {
					action, _ := strconv.Unquote(literal.Value) // the parser has accepted it
					if !actionText.MatchString(action) {
						continue
					}
					found++
					if !isDeclared(actions, action) {
						line := file.lines.Line(literal.Pos())
						t.Errorf("%s:%d: declare in the package's resources.go whether %q opens a way in or out", file.path, line, action)
					}
				}
			}
		}
	}
	if found < 200 {
		t.Errorf("found only %d actions", found)
	}
}

// isDeclared also takes the beginning of an action that is put together, such as "alert.".
func isDeclared(actions map[string]string, action string) bool {
	for declared := range actions {
		if declared == action || strings.HasSuffix(action, ".") && strings.HasPrefix(declared, action) {
			return true
		}
	}
	return false
}

// actionParameters returns, by the name of a function, the positions of parameters that are called action.
func actionParameters(files []sourceFile) map[string][]int {
	positions := map[string][]int{}
	for _, file := range files {
		for _, declaration := range file.syntax.Decls {
			function, ok := declaration.(*ast.FuncDecl)
			if !ok {
				continue
			}
			position := 0
			for _, field := range function.Type.Params.List {
				for _, name := range field.Names {
					if name.Name == "action" {
						positions[function.Name.Name] = append(positions[function.Name.Name], position)
					}
					position++
				}
			}
		}
	}
	return positions
}

// actionExpressions returns what a node passes as, or assigns to, something that is called action.
func actionExpressions(node ast.Node, positions map[string][]int) (all []ast.Expr) {
	switch node := node.(type) {
	case *ast.CallExpr:
		for _, position := range positions[lastName(node.Fun)] {
			if position < len(node.Args) {
				all = append(all, node.Args[position])
			}
		}
	case *ast.KeyValueExpr:
		if lastName(node.Key) == "Action" {
			all = append(all, node.Value)
		}
	case *ast.AssignStmt:
		for i, left := range node.Lhs {
			if strings.EqualFold(lastName(left), "action") && i < len(node.Rhs) {
				all = append(all, node.Rhs[i])
			}
		}
	}
	return all
}

func lastName(expression ast.Expr) string {
	switch expression := expression.(type) {
	case *ast.Ident:
		return expression.Name
	case *ast.SelectorExpr:
		return expression.Sel.Name
	}
	return ""
}

func stringsIn(expression ast.Expr) (all []*ast.BasicLit) {
	for node := range ast.Preorder(expression) {
		if literal, ok := node.(*ast.BasicLit); ok && literal.Kind == token.STRING {
			all = append(all, literal)
		}
	}
	return all
}
