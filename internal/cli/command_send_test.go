package cli

import (
	"bytes"
	"encoding/json"
	"net/http"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/internal/base/require"
)

// sendToPumps runs keepmq command send, and returns its exit code and all that it prints.
func sendToPumps(t *testing.T, flags ...string) (int, string) {
	var out bytes.Buffer
	code := Run(t.Context(), append([]string{"command", "send", "--type", "pump", "stop", "-y", "--key", "a-org123-key"}, flags...), nil, &out, &out)
	return code, out.String()
}

func TestWaitGoesOnAfterDeletedDevice(t *testing.T) {
	gone := client.Command{ID: "c1", Device: "pump:1", Status: "queued"}
	other := client.Command{ID: "c2", Device: "pump:2", Status: "queued"}
	mux := http.NewServeMux()
	mux.HandleFunc("POST /api/v1/orgs/org123/commands", func(w http.ResponseWriter, _ *http.Request) {
		require.OK(t, json.NewEncoder(w).Encode(client.ListCommand{Items: []client.Command{gone, other}}))
	})
	mux.HandleFunc("GET /api/v1/orgs/org123/commands/c1", func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, `{"detail":"command not found"}`, http.StatusNotFound)
	})
	mux.HandleFunc("GET /api/v1/orgs/org123/commands/c2", func(w http.ResponseWriter, _ *http.Request) {
		require.OK(t, json.NewEncoder(w).Encode(client.Command{ID: other.ID, Device: other.Device, Status: "succeeded"}))
	})
	useServer(t, mux)
	code, out := sendToPumps(t, "--wait")
	for _, want := range []string{"pump:1", "its device was deleted", "succeeded", "1 of 2 devices have not confirmed"} {
		if code != 1 || !strings.Contains(out, want) {
			t.Errorf("exit code %d, want 1 and %q in:\n%s", code, want, out)
		}
	}
}
