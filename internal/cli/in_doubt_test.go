package cli

import (
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
)

// The server crashes during a request. After its restart, it cannot tell at once whether that request is still running.
func TestRequestCutByCrash(t *testing.T) {
	for want, retryAfter := range map[string]string{"check what was done before you run it again": "60", "the final answer": ""} {
		var crashed atomic.Bool
		useServer(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			if !crashed.Swap(true) {
				panic(http.ErrAbortHandler)
			}
			detail := "the final answer"
			if retryAfter != "" {
				detail = "a request with this idempotency key is being carried out"
				w.Header().Set("Retry-After", retryAfter)
			}
			http.Error(w, `{"detail":"`+detail+`"}`, http.StatusConflict)
		}))
		code, out := sendToPumps(t)
		if code != 1 || !strings.Contains(out, want) || strings.Contains(out, "idempotency") {
			t.Errorf("exit code %d, want 1 and %q in:\n%s", code, want, out)
		}
	}
}
