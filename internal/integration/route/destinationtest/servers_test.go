package destinationtest

import (
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/test/framework/routedb"
)

func writeFile(t *testing.T, folder, name, text string) string {
	t.Helper()
	file := filepath.Join(folder, name)
	require.OK(t, os.WriteFile(file, []byte(text), 0o600))
	return file
}

// runAll runs tests that share a server.
func runAll(t *testing.T, tests map[string]func(*testing.T)) {
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t)
		})
	}
}

// serveHTTPS returns the URL of a handler with the certificate of routedb.Keys.
func serveHTTPS(t *testing.T, handler http.HandlerFunc) string {
	s := httptest.NewUnstartedServer(handler)
	s.TLS = routedb.ServerTLS()
	s.StartTLS()
	t.Cleanup(s.Close)
	return s.URL
}
