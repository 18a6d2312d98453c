package console_test

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/web/console"
)

// The console role has no services. It serves the assets, and passes every other request on.
func TestAssetsNeedNoServices(t *testing.T) {
	t.Parallel()
	next := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusTeapot) })
	handler, err := console.Assets(next)
	require.OK(t, err)
	for path, want := range map[string]int{"/assets/console.css": http.StatusOK, "/devices": http.StatusTeapot} {
		answer := httptest.NewRecorder()
		handler.ServeHTTP(answer, httptest.NewRequestWithContext(t.Context(), http.MethodGet, path, nil))
		if answer.Code != want {
			t.Errorf("%s: status %d, want %d", path, answer.Code, want)
		}
	}
}
