// Package natural sorts names as people expect: cold-2 before cold-10, and Pump beside pump.
package natural

import (
	"cmp"
	"strings"
)

// Compare orders runs of digits by their value and ignores the case of ASCII letters.
// It returns 0 only for equal strings: those that differ in nothing but case or leading
// zeros are ordered by their bytes.
func Compare(a, b string) int {
	if a == b {
		return 0
	}
	i := commonPrefix(a, b)
	j := i
	for i < len(a) && j < len(b) {
		if isDigit(a[i]) && isDigit(b[j]) {
			var x, y string
			x, i = number(a, i)
			y, j = number(b, j)
			if len(x) != len(y) {
				return cmp.Compare(len(x), len(y))
			}
			if x != y {
				return strings.Compare(x, y)
			}
			continue
		}
		x, y := lower(a[i]), lower(b[j])
		if x != y {
			return cmp.Compare(x, y)
		}
		i++
		j++
	}
	if rest := cmp.Compare(len(a)-i, len(b)-j); rest != 0 {
		return rest
	}
	return strings.Compare(a, b)
}

// commonPrefix returns the length of the common prefix of a and b, excluding a final number that may continue.
func commonPrefix(a, b string) int {
	length := 0
	for i := 0; i < len(a) && i < len(b) && a[i] == b[i]; i++ {
		if !isDigit(a[i]) {
			length = i + 1
		}
	}
	return length
}

// number returns the digits at s[start:] without leading zeros, and where they end.
func number(s string, start int) (digits string, end int) {
	for start < len(s) && s[start] == '0' {
		start++
	}
	end = start
	for end < len(s) && isDigit(s[end]) {
		end++
	}
	return s[start:end], end
}

func isDigit(c byte) bool { return '0' <= c && c <= '9' }

func lower(c byte) byte {
	if 'A' <= c && c <= 'Z' {
		return c + 'a' - 'A'
	}
	return c
}
