package arch

import (
	"go/ast"
	"go/token"
	"regexp"
	"strconv"
	"strings"
	"testing"
)

var (
	changesRows    = regexp.MustCompile(`^\s*(WITH\b[\s\S]*)?\b(INSERT|UPDATE|DELETE)\b`)
	differsByNode  = regexp.MustCompile(`(?i)\b(random(blob)?\(|unixepoch\(\)|current_(time|date|timestamp)\b)|'now'`)
	innermostGroup = regexp.MustCompile(`\([^()]*\)`)
)

// nondeterminism says why a statement may change other rows on a follower than on the leader, or returns "".
func nondeterminism(statement string) string {
	if !changesRows.MatchString(statement) {
		return ""
	}
	if call := differsByNode.FindString(statement); call != "" {
		return call + " differs between replicas; pass the value as an argument"
	}
	rest := "(" + statement + ")"
	for query := innermostGroup.FindString(rest); query != ""; query = innermostGroup.FindString(rest) {
		if strings.Contains(query, " LIMIT ") && !strings.Contains(query, "ORDER BY") {
			return "LIMIT without ORDER BY may choose other rows on each replica; order by a unique key"
		}
		rest = strings.Replace(rest, query, " ", 1)
	}
	return ""
}

// A cluster replicates SQLite by repeating its statements.
func TestChangesAreDeterministic(t *testing.T) {
	for _, file := range sourceFiles(t) {
		if strings.HasSuffix(file.path, "_test.go") || !below(file.path, "internal") {
			continue
		}
		ast.Inspect(file.syntax, func(n ast.Node) bool {
			sum, isBinary := n.(*ast.BinaryExpr)
			if _, isLiteral := n.(*ast.BasicLit); !isLiteral && (!isBinary || sum.Op != token.ADD) {
				return true
			}
			var words []string
			for _, literal := range stringsIn(n.(ast.Expr)) {
				text, _ := strconv.Unquote(literal.Value) // the parser has accepted it
				words = append(words, strings.Fields(text)...)
			}
			if why := nondeterminism(strings.Join(words, " ")); why != "" {
				t.Errorf("%s:%d: %s", file.path, file.lines.Line(n.Pos()), why)
			}
			return false
		})
	}
}

func TestNondeterminism(t *testing.T) {
	for statement, want := range map[string]bool{
		`SELECT a FROM t LIMIT 1`: false,
		`DELETE FROM t WHERE a IN (SELECT a FROM t ORDER BY lower(a) LIMIT 5)`:                              false,
		`DELETE FROM t WHERE a IN (SELECT a FROM t WHERE b = (SELECT b FROM u ORDER BY b LIMIT 1) LIMIT 5)`: true,
		`INSERT INTO t SELECT a FROM u LIMIT 5`:                                                             true,
		`UPDATE t SET a = RANDOM()`:                                                                         true,
	} {
		if got := nondeterminism(statement); (got != "") != want {
			t.Errorf("%s: got %q", statement, got)
		}
	}
}
