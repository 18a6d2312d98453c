package influx

import (
	"bytes"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/integration/route/destination"
)

// These answers are those of InfluxDB 2 and of its cloud, which the tests cannot run.
func TestAnswersOfOtherVersions(t *testing.T) {
	t.Parallel()
	var requests atomic.Int64
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		requests.Add(1)
		body, err := io.ReadAll(r.Body)
		switch {
		case err != nil, bytes.Contains(body, []byte("odd")):
			http.Error(w, `{"message": "unexpected error"}`, http.StatusInternalServerError)
		case bytes.Contains(body, []byte("wide")):
			http.Error(w, "too many columns", http.StatusBadRequest)
		case bytes.Contains(body, []byte("often")):
			w.Header().Set("Retry-After", "60")
			http.Error(w, "blocked: "+string(body), http.StatusTooManyRequests)
		default:
			w.WriteHeader(http.StatusNoContent)
		}
	}))
	defer server.Close()
	w := &writer{transport: server.Client().Transport.(*http.Transport), endpoint: server.URL}
	send := func(lines string) ([]destination.Rejection, error) {
		var parts []part
		for i, line := range strings.Fields(lines) {
			parts = append(parts, part{i, []byte(line + "\n")})
		}
		return w.send(t.Context(), parts, false)
	}

	got, err := send(strings.Repeat("odd ", 100))
	if len(got) != 100 || err != nil || requests.Load() != 1+probes {
		t.Errorf("a broken server: %d rejections in %d requests: %v", len(got), requests.Load(), err)
	}
	got, err = send("a odd b wide c")
	want := []destination.Rejection{
		{Index: 1, Reason: "InfluxDB answered with status 500: unexpected error", Blame: destination.Unknown},
		{Index: 3, Reason: "InfluxDB answered with status 400: too many columns", Blame: destination.Claimed},
	}
	if !slices.Equal(got, want) || err != nil {
		t.Errorf("got %+v: %v", got, err)
	}
	_, err = send("often")
	if strings.Contains(errs.Message(err), "often") {
		t.Errorf("the log would have a payload: %v", err)
	}
	if delay, ok := errors.AsType[*destination.Delay](err); !ok || delay.After != time.Minute {
		t.Errorf("Retry-After: %v", err)
	}
}
