package jsonata

import (
	"math"
	"strings"
)

// A symbol is a word or a Roman digit with its value.
type symbol struct {
	text  string
	value float64
}

var (
	romanDigits = []symbol{{"m", 1000}, {"cm", 900}, {"d", 500}, {"cd", 400}, {"c", 100}, {"xc", 90}, {"l", 50}, {"xl", 40}, {"x", 10}, {"ix", 9}, {"v", 5}, {"iv", 4}, {"i", 1}}

	smallWords = strings.Fields("Zero One Two Three Four Five Six Seven Eight Nine Ten Eleven Twelve Thirteen Fourteen Fifteen Sixteen Seventeen Eighteen Nineteen")
	tensWords  = strings.Fields("Twenty Thirty Forty Fifty Sixty Seventy Eighty Ninety")
	scales     = []symbol{{"Trillion", 1e12}, {"Billion", 1e9}, {"Million", 1e6}, {"Thousand", 1e3}, {"Hundred", 100}}

	ordinalEndings = [][2]string{{"One", "First"}, {"Two", "Second"}, {"Three", "Third"}, {"ve", "fth"}, {"Eight", "Eighth"}, {"Nine", "Ninth"}, {"y", "ieth"}}
)

// letters counts as spreadsheet columns do: a to z, then aa.
func letters(v float64) (s string) {
	for ; v >= 1; v = math.Floor((v - 1) / 26) {
		s = string('a'+rune(math.Mod(v-1, 26))) + s
	}
	return s
}

func readLetters(s string) (v float64, rest string) {
	for ; s != "" && 'a' <= s[0] && s[0] <= 'z'; s = s[1:] {
		v = 26*v + float64(s[0]-'a'+1)
	}
	return v, s
}

func roman(v float64) string {
	if v > 1e6 {
		panic(fail("a Roman numeral must be at most 1,000,000"))
	}
	var b strings.Builder
	for _, d := range romanDigits {
		for ; v >= d.value; v -= d.value {
			b.WriteString(d.text)
		}
	}
	return b.String()
}

func readRoman(s string) (v float64, rest string) {
	for _, d := range romanDigits {
		for strings.HasPrefix(s, d.text) {
			v, s = v+d.value, s[len(d.text):]
		}
	}
	return v, s
}

// words writes a whole number in English, in title case.
func words(v float64) string {
	for _, scale := range scales {
		if v < scale.value {
			continue
		}
		times := math.Floor(v / scale.value)
		s := words(times) + " " + scale.text
		switch rest := v - float64(times*scale.value); { // the conversion forbids a fused multiply
		case rest <= 0 || rest >= scale.value: // or only a rounding error is left
			return s
		case rest < 100:
			return s + " and " + words(rest)
		default:
			return s + ", " + words(rest)
		}
	}
	switch n := int(v); {
	case n < 20:
		return smallWords[n]
	case n%10 == 0:
		return tensWords[n/10-2]
	default:
		return tensWords[n/10-2] + "-" + smallWords[n%10]
	}
}

func ordinalOf(cardinal string) string {
	for _, e := range ordinalEndings {
		if stem, ok := strings.CutSuffix(cardinal, e[0]); ok {
			return stem + e[1]
		}
	}
	return cardinal + "th"
}

// wordValues has every cardinal and ordinal word, in lower case.
var wordValues = func() map[string]float64 {
	all := map[string]float64{}
	add := func(word string, v float64) { all[strings.ToLower(word)], all[strings.ToLower(ordinalOf(word))] = v, v }
	for i, word := range smallWords {
		add(word, float64(i))
	}
	for i, word := range tensWords {
		add(word, float64(20+10*i))
	}
	for _, s := range scales {
		add(s.text, s.value)
	}
	return all
}()

func readWords(s string) (total float64, rest string) {
	var parts []float64 // to be added; a scale multiplies the smaller ones before it
	for rest = s; ; s = strings.TrimPrefix(strings.TrimLeft(rest, " ,-"), "and ") {
		_, after := readLetters(s)
		v, ok := wordValues[s[:len(s)-len(after)]]
		if !ok {
			break
		}
		if rest = after; v >= 100 {
			times := 0.0
			for n := len(parts) - 1; n >= 0 && (times == 0 || parts[n] < v); n-- {
				times, parts = times+parts[n], parts[:n]
			}
			v *= max(times, 1)
		}
		parts = append(parts, v)
	}
	for _, v := range parts {
		total += v
	}
	return total, rest
}
