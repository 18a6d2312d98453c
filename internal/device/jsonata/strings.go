package jsonata

import (
	"cmp"
	"encoding/base64"
	"fmt"
	"strconv"
	"strings"
	"unicode/utf16"
	"unicode/utf8"
)

func mapText(do func(string) string) native {
	return ofText(func(r *run, a arguments) any { return r.keep(do(a.text(0))) })
}

func substring(r *run, a arguments) any {
	l := []rune(a.text(0))
	n, from := float64(len(l)), a.number(1, 0)
	if from < 0 {
		from = max(from+n, 0)
	}
	to := min(from+a.number(2, n), n)
	if from >= to || a[1] == nothing && a[2] != nothing {
		return ""
	}
	return r.keep(string(l[int(from):int(to)]))
}

func substringBefore(_ *run, a arguments) any {
	if before, _, _ := strings.Cut(a.text(0), a.text(1)); a[1] != nothing {
		return before
	}
	return a[0]
}

func substringAfter(_ *run, a arguments) any {
	if _, after, found := strings.Cut(a.text(0), a.text(1)); found {
		return after
	}
	return a[0]
}

func pad(r *run, a arguments) any {
	s, width, with := a.text(0), a.integer(1, 0), cmp.Or(a.text(2), " ")
	var padding strings.Builder
	rest := ""
	for range max(width, -width) - utf8.RuneCountInString(s) {
		rest = cmp.Or(rest, with)
		_, n := utf8.DecodeRuneInString(rest)
		r.put(&padding, rest[:n])
		rest = rest[n:]
	}
	if r.room(len(s)); width < 0 {
		return padding.String() + s
	}
	return s + padding.String()
}

func joinTexts(r *run, a arguments) any {
	var b strings.Builder
	for i, x := range elements(a[0]) {
		if i > 0 {
			r.put(&b, a.text(1))
		}
		r.put(&b, x.(string))
	}
	return b.String()
}

// encodeBase64 takes each character as one byte, as JSONata does.
func encodeBase64(s string) string {
	var b []byte
	for _, unit := range utf16.Encode([]rune(s)) {
		b = append(b, byte(unit))
	}
	return base64.StdEncoding.EncodeToString(b)
}

var toStandardBase64 = strings.NewReplacer("-", "+", "_", "/", "=", "", " ", "")

func decodeBase64(s string) string {
	b, err := base64.RawStdEncoding.DecodeString(toStandardBase64.Replace(s))
	if err != nil {
		panic(fail("$base64decode: %.40q is not base64", s))
	}
	var out strings.Builder
	for _, c := range b {
		out.WriteRune(rune(c))
	}
	return out.String()
}

const (
	urlReserved = ";/?:@&=+$,#"
	urlPlain    = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_.!~*'()"
)

func encodeURL(except string) func(string) string {
	plain := urlPlain + except
	return func(s string) string {
		if strings.ContainsRune(s, utf8.RuneError) { // what half a surrogate pair is read as
			panic(fail("%.40q has an invalid character, which a URL cannot hold", s))
		}
		var b []byte
		for _, c := range []byte(s) {
			if strings.IndexByte(plain, c) >= 0 {
				b = append(b, c)
			} else {
				b = fmt.Appendf(b, "%%%02X", c)
			}
		}
		return string(b)
	}
}

func decodeURL(except string) func(string) string {
	return func(s string) string {
		var b []byte
		for i := 0; i < len(s); i++ {
			c := s[i]
			if c == '%' {
				n, err := strconv.ParseUint(s[i+1:min(i+3, len(s))], 16, 8)
				if err != nil || i+3 > len(s) {
					panic(fail("%.40q has a %% without two hexadecimal digits", s))
				}
				if strings.IndexByte(except, byte(n)) < 0 {
					c, i = byte(n), i+2
				}
			}
			b = append(b, c)
		}
		if !utf8.Valid(b) {
			panic(fail("%.40q does not decode to UTF-8", s))
		}
		return string(b)
	}
}
