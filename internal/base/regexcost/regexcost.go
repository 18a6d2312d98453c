// Package regexcost estimates what a regular expression costs, before it is compiled.
//
// Go's regexp matches in time linear to the text, but the factor is the size of the
// program, and a short pattern can have a large one: .{1000} has a thousand instructions.
package regexcost

import (
	"errors"
	"regexp"
	"regexp/syntax"
	"strconv"
	"strings"
	"unicode/utf8"
)

// A Cost is counted in parts. A part is about one instruction of the program, and takes
// up to a microsecond to compile.
type Cost struct {
	// Compile bounds the memory and the time that compiling takes.
	Compile int
	// Match bounds the work for each byte of a text.
	Match int
}

// BytesPerPart is about the most memory that one part of Cost.Compile stands for.
const BytesPerPart = 200

// ErrTooLarge is returned for a pattern that costs more than its limit.
var ErrTooLarge = errors.New("the regular expression is too large")

// The costs of the constructs that are slow to parse.
const (
	tableCost    = 100     // \pL and the like copy a table of Unicode
	foldsPerPart = 25      // ignoring the case of a range visits each of its characters
	lastCased    = 0x1e943 // no character beyond it has a case
)

var (
	wideRange  = regexp.MustCompile(`-(?:\\x\{([[:xdigit:]]+)|([^\x00-\x7f]))`)
	ignoreCase = regexp.MustCompile(`\(\?[msU]*i`)
)

// Of returns the cost of a pattern, a syntax error, or ErrTooLarge if Cost.Compile would
// be above limit. Its own work is bounded by the limit and the length of the pattern.
func Of(pattern string, limit int) (Cost, error) {
	// These take their time in the parser, so they are counted in the text.
	parsing := tableCost * (strings.Count(pattern, `\p`) + strings.Count(pattern, `\P`))
	if ignoreCase.MatchString(pattern) {
		parsing += Folding(pattern)
	}
	if parsing > limit {
		return Cost{}, ErrTooLarge
	}
	tree, err := syntax.Parse(pattern, syntax.Perl)
	if err != nil {
		return Cost{}, err
	}
	// Each thread of a match has its own copy of the groups.
	groups := 1 + tree.MaxCap()/16
	cost := Cost{Compile: parsing + size(tree, true)*groups, Match: Size(tree) * groups}
	if cost.Compile > limit {
		return Cost{}, ErrTooLarge
	}
	return cost, nil
}

// Folding returns the extra parts that a pattern costs if it ignores case.
func Folding(pattern string) int {
	parts := 0
	for _, m := range wideRange.FindAllStringSubmatch(pattern, -1) {
		end, _ := utf8.DecodeRuneInString(m[2])
		if m[1] != "" {
			n, _ := strconv.ParseInt(m[1], 16, 32) // the largest rune, if it overflows
			end = rune(n)
		}
		parts += int(min(end, lastCased)) / foldsPerPart
	}
	return parts
}

// Size returns the parts of a parsed pattern, with its repeats written out.
func Size(re *syntax.Regexp) int { return size(re, false) }

// size is Size. With classes it adds the ranges of character classes, which the compiler
// copies for each repeat of an anchored pattern.
func size(re *syntax.Regexp, classes bool) int {
	n := 1
	switch {
	case re.Op == syntax.OpLiteral:
		n = len(re.Rune)
	case re.Op == syntax.OpCharClass && classes:
		n += len(re.Rune) / 16
	}
	for _, sub := range re.Sub {
		n += size(sub, classes)
	}
	return n * max(re.Min, re.Max, 1)
}
