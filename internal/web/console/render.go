package console

import (
	"bytes"
	"embed"
	"encoding/json"
	"fmt"
	"html/template"
	"net/http"
	"regexp"
	"strings"
	"sync"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/language"
	"golang.org/x/text/message"

	"github.com/keepmq/keepmq/internal/base/unit"
	"github.com/keepmq/keepmq/internal/web/console/pageform"
)

//go:embed templates/*.html templates/parts/*.html assets/* icons/*
var files embed.FS

// pages are parsed when somebody asks for them: all of them are as large as the rest of a
// server that has just started, and Go looks through them whenever it collects garbage.
type pages map[string]func() (*template.Template, error)

// The two templates that a page is put into: with the navigation for whoever is signed
// in, and without.
const (
	framedPage = "frame.html"
	plainPage  = "plain.html"
)

// parsePages parses what the pages share, and returns what parses each together with it.
func parsePages() (pages, error) {
	all, err := files.ReadDir("templates")
	if err != nil {
		return nil, fmt.Errorf("read templates: %w", err)
	}
	shared, err := template.New("").Funcs(functions).ParseFS(files, "templates/"+framedPage, "templates/"+plainPage, "templates/parts/*.html")
	if err != nil {
		return nil, fmt.Errorf("parse shared templates: %w", err)
	}
	out := pages{}
	for _, f := range all {
		if f.IsDir() || f.Name() == framedPage || f.Name() == plainPage {
			continue
		}
		out[f.Name()] = sync.OnceValues(func() (*template.Template, error) {
			t, err := shared.Clone()
			if err != nil {
				return nil, err
			}
			return t.ParseFS(files, "templates/"+f.Name())
		})
	}
	return out, nil
}

// render sends a page only when it is whole. It answers a failed template itself, since the page that shows
// errors may fail too. It returns nil, so that a handler can end with it.
func (s *server) render(w http.ResponseWriter, r *http.Request, status int, name string, data any) error {
	around := plainPage
	if _, ok := data.(framed); ok {
		around = framedPage
	}
	if _, ok := data.(*board); ok {
		around = "board" // a script puts it into its page
	}
	if name == manualTemplate {
		around = name // it has its own navigation
	}
	var b bytes.Buffer
	page, err := s.pages[name]()
	if err == nil {
		err = page.ExecuteTemplate(&b, around, data)
	}
	if err != nil {
		s.log.ErrorContext(r.Context(), "page failed", "route", r.Pattern, "err", err)
		http.Error(w, "The server could not make this page; its log says why.", http.StatusInternalServerError)
		return nil
	}
	body := b.Bytes()
	switch {
	case status >= http.StatusBadRequest && len(r.PostForm) > 0:
		body = pageform.Explain(body, r.URL.Path, r.PostForm, kindChecks)
	case status == http.StatusBadRequest && r.Method == http.MethodGet:
		body = pageform.ExplainSearch(body, r.URL.Path, r.URL.Query())
	}
	writePage(w, status, s.stampForms(r, body))
	return nil
}

// writePage sends a page. A refusal is marked for assets/drafts.js, which must keep what was typed.
func writePage(w http.ResponseWriter, status int, page []byte) {
	if status >= http.StatusBadRequest {
		page = bytes.Replace(page, []byte(`<main id="main"`), []byte(`<main id="main" data-refused`), 1)
	}
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	w.WriteHeader(status)
	_, _ = w.Write(page)
}

func sentence(message string) string { return pageform.Sentence(message) }

// grouped formats a number with thousands separators.
func grouped(n any) string { return message.NewPrinter(language.English).Sprint(n) }

// amount formats a value of the named limit with its unit.
func amount(limit string, value any) string {
	n, ok := value.(int64)
	if !ok {
		return fmt.Sprint(value)
	}
	text := grouped(n)
	if strings.Contains(limit, "byte") || limit == "client.packet" || limit == "client.payload" || limit == "client.outbound" {
		text = unit.Bytes(n)
	}
	if strings.HasSuffix(limit, "_rate") {
		text += "/s"
	}
	return text
}

// jsonEscapes matches a run of \u escapes. It matches an escaped backslash too, so that a "u" after one stays a letter.
var jsonEscapes = regexp.MustCompile(`\\\\|(?:\\u[0-9a-fA-F]{4})+`)

// unescapeJSON returns the same JSON with visible characters in place of their escapes, as in & for \u0026. Other text stays as it is.
func unescapeJSON(text string) string {
	if !json.Valid([]byte(text)) {
		return text
	}
	needsEscape := func(c rune) bool { return c == '"' || c == '\\' || c == utf8.RuneError || !unicode.IsPrint(c) }
	return jsonEscapes.ReplaceAllStringFunc(text, func(escapes string) string {
		var plain string
		err := json.Unmarshal([]byte(`"`+escapes+`"`), &plain)
		if err != nil || strings.ContainsFunc(plain, needsEscape) {
			return escapes
		}
		return plain
	})
}
