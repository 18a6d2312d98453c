package console

import (
	"net/http"
	"strings"
)

// Assets serves the console's scripts, styles and images, which need no store, and passes
// every other request to next.
func Assets(next http.Handler) (http.Handler, error) {
	s, err := newServer(Config{})
	if err != nil {
		return nil, err
	}
	own := s.protect(s.page(s.asset))
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		name, below := strings.CutPrefix(r.URL.Path, "/assets/")
		if _, ok := s.assets[name]; !ok || !below || r.Method != http.MethodGet {
			next.ServeHTTP(w, r)
			return
		}
		r.SetPathValue("name", name)
		own.ServeHTTP(w, r)
	}), nil
}
