package browser

import (
	"fmt"
	"html"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"testing"

	"github.com/keepmq/keepmq/test/framework/server"
)

func TestLinksAndDrafts(t *testing.T) {
	t.Parallel()
	s := server.Start(t, filepath.Join(t.TempDir(), "data"))
	wiki := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprintf(w, `<!doctype html><a href="%s">Our devices</a>`, html.EscapeString(r.URL.Query().Get("to")))
	}))
	defer wiki.Close()
	compare(t, run(t, s, "drafts.mjs", map[string]any{"wiki": wiki.URL, "org": s.Org}), map[string]string{
		"a password is in a draft":     "false",
		"a link from a wiki opens":     "true",
		"after a choice":               `"Evening light"`,
		"after Back":                   `"Evening light"`,
		"after discarding":             `""`,
		"after signing in again":       `["/settings","Cold rooms"]`,
		"after saving":                 `[0,false,"Cold rooms"]`,
		"a conflict":                   `["It is now: Warm rooms","Hot rooms"]`,
		"a draft in conflict":          `["Somebody has changed this meanwhile. It is now: Dry rooms","Hot rooms"]`,
		"an untouched list after Back": `"deny"`,
		"a query is in a draft":        "false",
		"after signing out":            "false",
	})
}
