package jsonata

import (
	"strings"
	"unicode/utf16"
)

// A match is a place in a text, in bytes.
type match struct {
	start, end int
	groups     []any
}

// units returns the length of s in UTF-16 units, in which JSONata gives positions.
func (r *run) units(s string) (n float64) {
	r.scan(s)
	for _, c := range s {
		n += float64(utf16.RuneLen(c))
	}
	return n
}

// offset is the reverse of units.
func (r *run) offset(s string, units float64) int {
	r.scan(s)
	for i, c := range s {
		if units <= 0 {
			return i
		}
		units -= float64(utf16.RuneLen(c))
	}
	return len(s)
}

func (m match) object(r *run, s string) *object {
	return r.newObject("match", s[m.start:m.end], "start", r.units(s[:m.start]), "end", r.units(s[:m.end]), "groups", m.groups)
}

// matches finds a string, a regular expression or a matcher function up to limit times.
func (r *run) matches(s string, what any, limit int) (all []match) {
	f, _ := what.(*function)
	if f != nil && f.pattern == nil {
		return r.customMatches(s, f, limit)
	}
	for from := 0; len(all) < limit && (all == nil || from < len(s)); {
		var m match
		var ok bool
		if f != nil {
			m, ok = f.pattern.find(r, s, from)
		} else if text, isText := what.(string); isText {
			i := strings.Index(s[from:], text)
			m, ok = match{start: from + i, end: from + i + len(text)}, i >= 0
		}
		if !ok {
			break
		}
		if all != nil && m.start == m.end {
			panic(fail("the regular expression matches an empty string, so it would never advance"))
		}
		r.step(1)
		all, from = append(all, m), m.end
	}
	return all
}

// customMatches follows a function that answers as a regular expression does.
func (r *run) customMatches(s string, f *function, limit int) (all []match) {
	for a, from := (arguments{s}), 0; f != nil && len(all) < limit; a = nil {
		v := collapse(r.apply(f, a, nothing))
		if v == nothing {
			break
		}
		fields, _ := asFields(v)
		start, hasStart := fields["start"].(float64)
		end, hasEnd := fields["end"].(float64)
		groups, _ := asArray(fields["groups"])
		m := match{r.offset(s, start), r.offset(s, end), groups}
		if !hasStart || !hasEnd || m.start < from || m.end < m.start {
			panic(fail("a matcher must return {start, end, groups, next} for each match in order"))
		}
		all, from = append(all, m), m.end
		f, _ = fields["next"].(*function)
	}
	return all
}

func containsText(r *run, a arguments) any {
	if a[1] == nothing {
		return nothing
	}
	return len(r.matches(a.text(0), a[1], 1)) > 0
}

func matchText(r *run, a arguments) any {
	var all sequence
	s := a.text(0)
	for _, m := range r.matches(s, a[1], a.limit(2)) {
		all = r.push(all, r.newObject("match", s[m.start:m.end], "index", r.units(s[:m.start]), "groups", m.groups))
	}
	return all
}

func splitText(r *run, a arguments) any {
	var all []any
	s, limit, from := a.text(0), a.limit(2), 0
	switch separator := a[1].(type) {
	case Nothing:
		panic(fail("$split needs a separator"))
	case string:
		for part := range strings.SplitSeq(s, separator) {
			if len(all) == limit {
				break
			}
			all = r.push(all, part)
		}
		return all
	}
	for _, m := range r.matches(s, a[1], limit) {
		all, from = r.push(all, s[from:m.start]), m.end
	}
	if len(all) < limit {
		all = r.push(all, s[from:])
	}
	return all
}

func replaceText(r *run, a arguments) any {
	if a[1] == "" || a[1] == nothing {
		panic(fail("$replace needs a pattern that is not empty"))
	}
	var b strings.Builder
	s, from := a.text(0), 0
	for _, m := range r.matches(s, a[1], a.limit(3)) {
		r.put(&b, s[from:m.start])
		from = m.end
		with, verbatim := a[2], typeOf(a[1]) == "string"
		if typeOf(with) == "function" {
			with, verbatim = r.callback(with, m.object(r, s)), true
		}
		switch text, ok := with.(string); {
		case !ok:
			panic(fail("$replace must replace with a string, not %s", typeOf(with)))
		case verbatim:
			r.put(&b, text)
		default:
			m.expand(r, &b, s, text)
		}
	}
	r.put(&b, s[from:])
	return b.String()
}

// expand writes a replacement in which $0 is the match, $1 its first group, and $$ a
// dollar sign.
func (m match) expand(r *run, b *strings.Builder, s, template string) {
	for {
		r.step(1)
		before, rest, found := strings.Cut(template, "$")
		if r.put(b, before); !found {
			return
		}
		group, digits := 0, 0
		for digits < len(rest) && isDigit(rune(rest[digits])) {
			longer := 10*group + int(rest[digits]-'0')
			if digits > 0 && (group == 0 || longer > len(m.groups)) {
				break
			}
			group, digits = longer, digits+1
		}
		template = rest[digits:]
		switch {
		case digits == 0:
			r.put(b, "$")
			template = strings.TrimPrefix(rest, "$")
		case group == 0:
			r.put(b, s[m.start:m.end])
		default:
			r.put(b, arguments(m.groups).text(group-1))
		}
	}
}
