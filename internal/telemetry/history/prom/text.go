package prom

import (
	"errors"
	"regexp"

	"github.com/prometheus/prometheus/promql/parser"
	"github.com/prometheus/prometheus/util/strutil"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/regexcost"
)

// Limits of the text of a query, or of all match[] selectors together.
const (
	maxTokens     = 5000    // the parser recurses, and takes quadratic time
	maxRegexParts = 100_000 // room for a Grafana variable that fills the whole request
)

// wideClass finds character classes that may span much of Unicode. Prometheus prints each
// parsed pattern, which visits every character of such a class.
var wideClass = regexp.MustCompile(`\[:?\^|\\[DSWpP]|\[[^\]]*-(\\x\{|[^\x00-\x7f])`)

const wideClassParts = 200

// A textCost adds up the cost of parsing the text of one request.
type textCost struct {
	tokens, regexParts int
}

// addQuery checks PromQL before it is parsed, because the parser compiles its matchers.
// It leaves syntax errors to the parser.
func (c *textCost) addQuery(text string) error {
	lexer := parser.Lex(text)
	var previous parser.ItemType
	for {
		var item parser.Item
		lexer.NextItem(&item)
		switch item.Typ {
		case parser.EOF, parser.ERROR:
			return nil
		case parser.COMMENT:
			continue
		}
		c.tokens++
		if c.tokens > maxTokens {
			return errs.E(errs.Invalid, "the query has more than %d names, numbers and signs; split it into several", maxTokens)
		}
		if item.Typ == parser.STRING && (previous == parser.EQL_REGEX || previous == parser.NEQ_REGEX) {
			if err := c.addMatcher(item.Val); err != nil {
				return err
			}
		}
		previous = item.Typ
	}
}

func (c *textCost) addMatcher(quoted string) error {
	pattern, err := strutil.Unquote(quoted)
	if err != nil {
		return invalid(err)
	}
	c.regexParts += wideClassParts * len(wideClass.FindAllStringIndex(pattern, -1))
	_, err = c.addRegex(pattern)
	return err
}

// addRegex adds a regular expression, and returns the work of matching one byte.
func (c *textCost) addRegex(pattern string) (int, error) {
	cost, err := regexcost.Of(pattern, maxRegexParts-c.regexParts)
	if errors.Is(err, regexcost.ErrTooLarge) {
		return 0, errs.E(errs.Invalid, "the regular expressions have more than %d parts with their repeats written out; use + or * for {n,m}", maxRegexParts)
	}
	if err != nil {
		return 0, invalid(err)
	}
	c.regexParts += cost.Compile
	return cost.Match, nil
}

// memory returns the bytes that the compiled regular expressions take.
func (c *textCost) memory() float64 { return float64(c.regexParts * regexcost.BytesPerPart) }
