package jsonata

import (
	"math"
	"regexp"
	"strconv"
	"strings"
)

// symbols are the characters of a picture for $formatNumber (XPath Functions 3.1, 4.7).
type symbols struct {
	point, group, exponent, zero, digit, separator rune
	minus, percent, perMille                       string
}

func readSymbols(options any) symbols {
	fields, _ := asFields(options)
	text := func(name, fallback string) string {
		v, ok := fields[name]
		if !ok {
			return fallback
		}
		s, _ := v.(string)
		if s == "" || len(s) > 16 {
			panic(fail("$formatNumber: the option %s must be a string of 1 to 16 bytes", name))
		}
		return s
	}
	char := func(name, fallback string) rune { return []rune(text(name, fallback))[0] }
	return symbols{
		point: char("decimal-separator", "."), group: char("grouping-separator", ","), exponent: char("exponent-separator", "e"),
		zero: char("zero-digit", "0"), digit: char("digit", "#"), separator: char("pattern-separator", ";"),
		minus: text("minus-sign", "-"), percent: text("percent", "%"), perMille: text("per-mille", "‰"),
	}
}

// standard maps a character of a picture to its default symbol, or to ? if it is text.
func (y symbols) standard(c rune) rune {
	switch {
	case c == y.point:
		return '.'
	case c == y.group:
		return ','
	case c == y.digit:
		return '#'
	case y.zero <= c && c <= y.zero+9:
		return '0'
	case c == y.exponent:
		return 'e'
	}
	return '?'
}

// A decimalPicture is the picture for one sign. Its parts are in the default symbols.
type decimalPicture struct {
	prefix, suffix            string
	whole, fraction, exponent string
	factor                    float64
}

var (
	decimalShape = regexp.MustCompile(`^([?e]*)([#,]*[0,]*)(?:\.([0,]*[#,]*))?(?:e(0+))?([?e]*)$`)
	strayComma   = regexp.MustCompile(`,,|\.,|,([^#0]|$)`)
)

func (y symbols) parse(picture string) decimalPicture {
	shape := strings.Map(y.standard, picture)
	m := decimalShape.FindStringSubmatch(shape)
	if m == nil || !strings.ContainsAny(m[2]+m[3], "#0") || strayComma.MatchString(shape) {
		panic(fail(`$formatNumber: %.60q is not a picture such as "#,##0.00"`, picture))
	}
	chars := []rune(picture)
	p := decimalPicture{string(chars[:len(m[1])]), string(chars[len(chars)-len(m[5]):]), m[2], m[3], m[4], 1}
	percent, perMille := strings.Count(picture, y.percent), strings.Count(picture, y.perMille)
	switch {
	case percent+perMille+min(len(p.exponent), 1) > 1:
		panic(fail("$formatNumber: a picture may have only one percent sign, per-mille sign or exponent"))
	case percent > 0:
		p.factor = 100
	case perMille > 0:
		p.factor = 1000
	}
	return p
}

// sizes returns the fewest digits before the point, and the fewest and most after it.
func (p decimalPicture) sizes() (whole, fewest, most int) {
	whole, fewest = strings.Count(p.whole, "0"), strings.Count(p.fraction, "0")
	most = fewest + strings.Count(p.fraction, "#")
	if whole == 0 && most == 0 && p.exponent != "" {
		fewest, most = 1, 1
	}
	if whole == 0 && (most == 0 || p.exponent != "" && p.whole != "") {
		whole = 1
	}
	if whole == 0 && fewest == 0 {
		fewest = 1
	}
	return whole, fewest, most
}

func (p decimalPicture) format(v float64, y symbols) string {
	v = finite(v * p.factor)
	exponent := 0
	if p.exponent != "" && v != 0 {
		_, exponent = scientific(v)
		exponent += 1 - strings.Count(p.whole, "0")
		v = shift(v, -exponent)
	}
	width, fewest, most := p.sizes()
	whole, fraction, _ := strings.Cut(strconv.FormatFloat(round(v, most), 'f', most, 64), ".")
	fraction = fraction[:max(fewest, len(strings.TrimRight(fraction, "0")))]
	d := parseDigits(p.whole)
	d.zero, d.width = y.zero, width
	for at := range d.separators {
		d.separators[at] = y.group
	}
	out := []rune(p.prefix + d.format(strings.TrimLeft(whole, "0")))
	if fraction != "" {
		out = append(out, y.point)
	}
	for i := 0; fraction != ""; i++ {
		if i < len(p.fraction) && p.fraction[i] == ',' {
			out = append(out, y.group)
		} else {
			out, fraction = append(out, y.zero+rune(fraction[0]-'0')), fraction[1:]
		}
	}
	text := string(out)
	if p.exponent != "" {
		if text += string(y.exponent); exponent < 0 {
			text += y.minus
		}
		text += digitPicture{zero: y.zero, width: len(p.exponent)}.format(strconv.Itoa(max(exponent, -exponent)))
	}
	return text + p.suffix
}

func formatNumber(r *run, a arguments) any {
	v, y := a.number(0, 0), readSymbols(a[2])
	pictures := strings.Split(a.text(1), string(y.separator))
	if len(pictures) > 2 {
		panic(fail("$formatNumber: a picture may have two parts, for positive and negative numbers"))
	}
	p := y.parse(pictures[0])
	negative := p
	negative.prefix = y.minus + p.prefix
	if len(pictures) == 2 {
		negative = y.parse(pictures[1])
	}
	if v < 0 {
		p = negative
	}
	return r.keep(p.format(math.Abs(v), y))
}
