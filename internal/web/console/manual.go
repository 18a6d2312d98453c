package console

import (
	"io/fs"
	"net/http"
	"path"
	"strings"
	"time"

	"github.com/keepmq/keepmq/docs"
	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/ratelimit"
	"github.com/keepmq/keepmq/internal/web/manual"
)

const (
	manualTemplate   = "manual.html"
	maxManualResults = 40
)

// A manualPage is a page of the manual, or the results of a search. It needs no sign-in.
type manualPage struct {
	Chapters []manual.Chapter
	Here     string       // the page's address
	Page     *manual.Page // nil for a search

	Query   string
	Results []manual.Result
	Found   int // before Results was cut short
}

// manualPage shows the page that the path names, with or without ".md", or else the index.
func (s *server) manualPage(w http.ResponseWriter, r *http.Request) error {
	name := strings.TrimSuffix(r.PathValue("page"), ".md")
	if name == "" {
		name = manual.IndexName
	}
	page, err := s.manual.Page(name)
	if errs.CodeOf(err) == errs.NotFound {
		if found, _ := s.manual.Find(name); len(found) == 1 && path.Base(found[0]) == name { // as errors name it
			return redirect(w, r, manual.Address(manual.IndexName, found[0]+".md"))
		}
		return errs.E(errs.NotFound, "The manual has no such page. Its index is at %s.", manual.Root)
	}
	if err != nil {
		return err
	}
	return s.showManual(w, r, &manualPage{Page: page, Here: manual.Address(manual.IndexName, name+".md")})
}

func (s *server) findInManual(query string) ([]manual.Result, error) {
	// Anybody may search, so all share one allowance that takes little of a core.
	if s.searches.Take(time.Now(), ratelimit.Bucket[struct{}]{Every: 250 * time.Millisecond, Burst: 60}) > 0 {
		return nil, errs.E(errs.Exhausted, "The manual is being searched too often. Try again in a moment.")
	}
	return s.manual.Search(query)
}

func (s *server) searchManual(w http.ResponseWriter, r *http.Request) error {
	query := strings.TrimSpace(r.FormValue("q"))
	results, err := s.findInManual(query)
	if err != nil {
		return err
	}
	shown := results[:min(len(results), maxManualResults)]
	return s.showManual(w, r, &manualPage{Query: query, Results: shown, Found: len(results)})
}

func (s *server) showManual(w http.ResponseWriter, r *http.Request, p *manualPage) error {
	index, err := s.manual.Page(manual.IndexName)
	if err != nil {
		return err
	}
	p.Chapters = index.Chapters
	return s.render(w, r, http.StatusOK, manualTemplate, p)
}

// pictureTypes are the formats that the manual's pictures may have.
var pictureTypes = map[string]string{".png": "image/png", ".svg": "image/svg+xml"}

func (s *server) manualPicture(w http.ResponseWriter, r *http.Request) error {
	name := "images/" + r.PathValue("name")
	media, known := pictureTypes[path.Ext(name)]
	_, err := fs.Stat(docs.Files, name)
	if err != nil || !known {
		return errs.E(errs.NotFound, "The manual has no such picture.")
	}
	h := w.Header()
	h.Set("Content-Type", media)
	h.Set("Cache-Control", "max-age=3600")
	// Some browsers apply the policy inside an SVG, which needs its own styles and nothing else.
	h.Set("Content-Security-Policy", "default-src 'none'; style-src 'unsafe-inline'; frame-ancestors 'none'; sandbox")
	http.ServeFileFS(w, r, docs.Files, name)
	return nil
}
