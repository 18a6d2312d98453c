package prom

import "github.com/prometheus/prometheus/promql/parser"

// extremeFor returns "max" or "min" if a query asks for that extreme of a selector, as max(celsius * 1.8 + 32)
// and celsius > 40 do. Otherwise it returns "avg". parents are the selector's ancestors, the nearest first.
func extremeFor(parents []parser.Node) string {
	rising := true // the expression so far grows with the selector's value
	pick := func(highest bool) string {
		if highest == rising {
			return "max"
		}
		return "min"
	}
	for _, node := range parents {
		if a, ok := node.(*parser.AggregateExpr); ok && (a.Op == parser.MAX || a.Op == parser.MIN) {
			return pick(a.Op == parser.MAX)
		}
		b, ok := node.(*parser.BinaryExpr)
		if !ok {
			break
		}
		number, onRight := constantOf(b.RHS)
		if !onRight {
			if number, ok = constantOf(b.LHS); !ok {
				break
			}
		}
		switch {
		case b.Op == parser.GTR || b.Op == parser.GTE:
			return pick(onRight)
		case b.Op == parser.LSS || b.Op == parser.LTE:
			return pick(!onRight)
		case b.Op == parser.ADD:
		case b.Op == parser.SUB:
			rising = rising == onRight
		case b.Op == parser.MUL || b.Op == parser.DIV && onRight:
			rising = rising == (number >= 0)
		default:
			return "avg"
		}
	}
	return "avg"
}

// needsExactValue reports whether a query treats a selector as a state, as state == 3, flags % 2 and
// count_values do. The average of a step would be a state that the device never had.
func needsExactValue(parents []parser.Node) bool {
	for _, node := range parents {
		switch node := node.(type) {
		case *parser.AggregateExpr:
			if node.Op == parser.COUNT_VALUES {
				return true
			}
			if node.Op == parser.COUNT || node.Op == parser.GROUP {
				return false // the value does not matter
			}
		case *parser.BinaryExpr:
			if node.Op == parser.EQLC || node.Op == parser.NEQ || node.Op == parser.MOD {
				return true
			}
			if node.Op.IsComparisonOperator() {
				return false
			}
		}
	}
	return false
}

// constantOf returns the value of an expression that is a number.
func constantOf(expr parser.Expr) (number float64, ok bool) {
	switch expr := expr.(type) {
	case *parser.NumberLiteral:
		return expr.Val, true
	case *parser.ParenExpr:
		return constantOf(expr.Expr)
	case *parser.StepInvariantExpr:
		return constantOf(expr.Expr)
	}
	return 0, false
}
