package node

import (
	"bufio"
	"io"
	"log/slog"
	"net"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
)

// asksToClose sends a request on a connection, and reports whether its answer ends the connection.
func asksToClose(t *testing.T, nc net.Conn) bool {
	t.Helper()
	_, err := io.WriteString(nc, "GET / HTTP/1.1\r\nHost: localhost\r\n\r\n")
	require.OK(t, err)
	answer, err := http.ReadResponse(bufio.NewReader(nc), nil)
	require.OK(t, err)
	require.OK(t, answer.Body.Close())
	return answer.Close
}

func TestStoppingServerAnswersAcceptedConnections(t *testing.T) {
	for name, requestsBefore := range map[string]int{"a new connection": 0, "between two requests": 1} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				noContent := func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusNoContent) }
				server := newWebServer(http.HandlerFunc(noContent), slog.New(slog.DiscardHandler))
				port := newInlet(func() net.Addr { return new(net.TCPAddr) })
				ended := make(chan error, 2)
				go func() { ended <- server.Serve(port) }()
				client, accepted := net.Pipe()
				defer client.Close()
				port.give(accepted)
				for range requestsBefore {
					if asksToClose(t, client) {
						t.Fatal("the connection is closed before the stop")
					}
				}
				synctest.Wait()

				go func() { ended <- server.Shutdown(t.Context()) }()
				time.Sleep(quietTime / 2)
				if !asksToClose(t, client) {
					t.Error("the last answer does not close the connection")
				}
				require.OK(t, <-ended)
				require.OK(t, <-ended)
			})
		})
	}
}
