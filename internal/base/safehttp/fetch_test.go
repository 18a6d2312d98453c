package safehttp

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
)

func TestGet(t *testing.T) {
	mux := http.NewServeMux()
	mux.HandleFunc("/ten", func(w http.ResponseWriter, _ *http.Request) { w.Write([]byte("0123456789")) })
	mux.HandleFunc("/none", http.NotFound)
	mux.HandleFunc("/once", func(w http.ResponseWriter, r *http.Request) { http.Redirect(w, r, "/ten", http.StatusFound) })
	mux.HandleFunc("/ever", func(w http.ResponseWriter, r *http.Request) { http.Redirect(w, r, "/ever", http.StatusFound) })
	mux.HandleFunc("/file", func(w http.ResponseWriter, r *http.Request) {
		http.Redirect(w, r, "file:///etc/passwd", http.StatusFound)
	})
	mux.HandleFunc("/answer", func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		fmt.Fprintf(w, "%s %s %s", r.Method, r.Header.Get("Content-Type"), body)
	})
	mux.HandleFunc("/elsewhere", func(w http.ResponseWriter, r *http.Request) { http.Redirect(w, r, "/answer", http.StatusFound) })
	mux.HandleFunc("/endless", func(w http.ResponseWriter, r *http.Request) {
		for r.Context().Err() == nil {
			if _, err := w.Write(make([]byte, 1<<16)); err != nil {
				return
			}
		}
	})
	s := httptest.NewServer(mux)
	defer s.Close()
	c := New(&http.Client{Timeout: 10 * time.Second, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }})
	for path, says := range map[string]string{"/ten": "", "/once": "", "/none": "status 404", "/ever": "redirects", "/file": "not an HTTP", "/endless": "more than 10 bytes"} {
		got, err := c.Get(t.Context(), s.URL+path, 10)
		if says == "" && (err != nil || string(got) != "0123456789") || says != "" && (err == nil || !strings.Contains(errs.Message(err), says)) {
			t.Errorf("%s: %q, %v", path, got, err)
		}
	}
	for _, bad := range []string{"", "ftp://a/b", "/ten", "http://u:p@127.0.0.1/", "http://"} {
		if _, err := c.Get(t.Context(), bad, 10); errs.CodeOf(err) != errs.Invalid {
			t.Errorf("%q: %v", bad, err)
		}
	}
	for _, path := range []string{"/answer", "/elsewhere"} {
		if got, err := c.Ask(t.Context(), s.URL+path, Question{Type: "text/x", Body: []byte("why?")}, 100); err != nil || string(got) != "POST text/x why?" {
			t.Errorf("%s: %q, %v", path, got, err)
		}
	}
}
