// Package reftest keeps the generated pages of docs/reference equal to the code.
//
// A package that defines commands, keys, permissions or the like has a TestReference,
// which builds its page and calls Check. "make reference" runs these tests so that they
// write their pages instead.
package reftest

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"unicode"
	"unicode/utf8"

	"github.com/keepmq/keepmq/internal/base/require"
)

// A Page is a page of Markdown that is being written.
type Page struct {
	text strings.Builder
}

// Add appends blocks of Markdown, such as headings and paragraphs.
func (p *Page) Add(blocks ...string) {
	for _, block := range blocks {
		if p.text.Len() > 0 {
			p.text.WriteString("\n")
		}
		p.text.WriteString(block + "\n")
	}
}

// Code appends a block that keeps its lines and spaces.
func (p *Page) Code(text string) {
	p.Add("```text\n" + text + "\n```")
}

// Table starts a table with these column headings.
func (p *Page) Table(headings ...string) {
	p.Add("| " + strings.Join(headings, " | ") + " |\n" + strings.Repeat("|---", len(headings)) + "|")
}

// Row appends cells of Markdown to the table that was started last.
func (p *Page) Row(cells ...string) {
	row := "|"
	for _, cell := range cells {
		row += " " + strings.ReplaceAll(cell, "|", `\|`) + " |"
	}
	p.text.WriteString(row + "\n")
}

// Code returns words as code spans, separated by commas.
func Code(words ...string) string {
	if len(words) == 0 {
		return ""
	}
	return "`" + strings.Join(words, "`, `") + "`"
}

var escapes = strings.NewReplacer(`\`, `\\`, "*", `\*`, "<", `\<`, "[", `\[`, "$", `\$`, "~", `\~`)

// Text returns plain text as one line of Markdown. Text between backticks stays code.
func Text(plain string) string {
	parts := strings.Split(strings.Join(strings.Fields(plain), " "), "`")
	for i := 0; i < len(parts); i += 2 {
		parts[i] = escapes.Replace(parts[i])
	}
	return strings.Join(parts, "`")
}

// Sentence is Text with a capital letter and a full stop. A first word that is a
// name or a syntax, such as host:port or keepmq, keeps its case.
func Sentence(plain string) string {
	text := Text(plain)
	word, _, _ := strings.Cut(text, " ")
	word = strings.TrimRight(word, ",:;.")
	if word != "" && word != "keepmq" && !strings.ContainsAny(word, ":._/") {
		first, size := utf8.DecodeRuneInString(text)
		text = string(unicode.ToUpper(first)) + text[size:]
	}
	if text == "" || strings.HasSuffix(text, ".") || strings.HasSuffix(text, ":") {
		return text
	}
	return text + "."
}

// Check fails the test unless docs/reference/name is this page. With
// KEEPMQ_WRITE_REFERENCE set, it writes the file instead.
func (p *Page) Check(t *testing.T, name string) {
	t.Helper()
	want := p.text.String() + "\nThis page is generated from the code by `make reference`.\n"
	file := filepath.Join(repository(t), "docs", "reference", name)
	if os.Getenv("KEEPMQ_WRITE_REFERENCE") != "" {
		if err := os.WriteFile(file, []byte(want), 0o644); err != nil { //nolint:gosec // the manual is public
			t.Fatal(err)
		}
		return
	}
	have, err := os.ReadFile(file)
	if err != nil {
		t.Fatalf("%v; run: make reference", err)
	}
	if string(have) != want {
		t.Errorf("docs/reference/%s differs from the code; run: make reference\n%s", name, firstDifference(string(have), want))
	}
}

// firstDifference shows the first line in which two different texts differ.
func firstDifference(have, want string) string {
	haveLines, wantLines := strings.Split(have, "\n"), strings.Split(want, "\n")
	i := 0
	for i < len(haveLines)-1 && i < len(wantLines)-1 && haveLines[i] == wantLines[i] {
		i++
	}
	return fmt.Sprintf("line %d is: %s\nthe code says: %s", i+1, haveLines[i], wantLines[i])
}

// repository returns the folder with go.mod, at or above the test's own.
func repository(t *testing.T) string {
	t.Helper()
	folder, err := os.Getwd()
	require.OK(t, err)
	for folder != filepath.Dir(folder) {
		if _, err := os.Stat(filepath.Join(folder, "go.mod")); err == nil {
			return folder
		}
		folder = filepath.Dir(folder)
	}
	t.Fatal("the test does not run inside the repository")
	return ""
}
