package manual

import (
	"regexp"
	"strings"
	"testing"
)

const (
	placeholders = `\b(?:ORG|TOKEN|CODE|KEY|PASSWORD)\b`
	timestamp    = `\d{4}-\d\d-\d\d[ T]\d\d:\d\d(?::\d\d(?:\.\d+)?Z?)?`
)

var (
	placeholder = regexp.MustCompile(placeholders)
	tableHeader = regexp.MustCompile(`^[A-Z ]+\n$`)
	variable    = regexp.MustCompile(placeholders + `|` + timestamp + `|\w*…`)
)

// match reports whether a command printed what the page shows, and returns the placeholders' values.
func match(shown, printed string) (map[string]string, bool) {
	var pattern strings.Builder
	for line := range strings.Lines(squeeze(shown)) {
		pattern.WriteString(linePattern(line))
	}
	re := regexp.MustCompile(`\A` + pattern.String() + `\z`)
	found := re.FindStringSubmatch(squeeze(printed))
	if found == nil {
		return nil, false
	}
	values := map[string]string{}
	for i, name := range re.SubexpNames()[1:] {
		values[name] = found[i+1]
	}
	return values, true
}

func linePattern(line string) string {
	if line == "…\n" {
		return `(?:.*\n)*`
	}
	if tableHeader.MatchString(line) {
		return regexp.QuoteMeta(line) // in a table's header, KEY is no placeholder
	}
	var pattern strings.Builder
	end := 0
	for _, at := range variable.FindAllStringIndex(line, -1) {
		pattern.WriteString(regexp.QuoteMeta(line[end:at[0]]))
		end = at[1]
		switch word := line[at[0]:end]; {
		case strings.HasSuffix(word, "…"):
			pattern.WriteString(`.*`)
		case placeholder.MatchString(word):
			pattern.WriteString(`(?P<` + word + `>[\w-]+)`)
		default:
			pattern.WriteString(timestamp)
		}
	}
	return pattern.String() + regexp.QuoteMeta(line[end:])
}

// squeeze removes empty lines, and leaves one blank between words.
func squeeze(text string) string {
	var squeezed strings.Builder
	for line := range strings.Lines(text) {
		if words := strings.Fields(line); len(words) > 0 {
			squeezed.WriteString(strings.Join(words, " ") + "\n")
		}
	}
	return squeezed.String()
}

func TestMatch(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		shown, printed, token string
		want                  bool
	}{
		{"Token:  TOKEN", "Token: a-1\n\n", "a-1", true},
		{"at 2026-01-02 03:04", "at 2031-11-12T13:14:15.123Z", "", true},
		{"n7y6… active", "abcdef active", "", true},
		{"a\n…\nd", "a\nb\nc\nd", "", true},
		{"n7y6… active", "abcdef cleared", "", false},
		{"celsius 4.5", "celsius 415", "", false},
		{"a", "a\nb", "", false},
		{"a …", "a b\nc", "", false},
		{"", "a warning", "", false},
		{"ID TOKEN", "ID NAME", "", false},
	} {
		values, got := match(c.shown, c.printed)
		if got != c.want || values["TOKEN"] != c.token {
			t.Errorf("match(%q, %q) = %v, %v", c.shown, c.printed, values, got)
		}
	}
}
