package browser

import (
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/test/framework/mailbox"
	"github.com/keepmq/keepmq/test/framework/server"
)

// The job "Be told of a warm freezer" has no dead end, from the device's page to the cook's mailbox.
func TestWarmFreezer(t *testing.T) {
	t.Parallel()
	letters := t.TempDir()
	s, box := server.Start(t, filepath.Join(t.TempDir(), "data")), mailbox.New(t, mailbox.Options{Dir: letters})
	api, org := s.SignIn(), "/orgs/"+s.Org
	labels := []map[string]string{{"channel": "celsius", "label": "Temperature", "unit": "°C"}}
	api.Call(http.MethodPut, org+"/types/sensor/channels", map[string]any{"channels": labels}, nil)
	// Yesterday it was warm three times, once for only four minutes.
	values := []float64{-18, -10, -18, -10, -9, -10, -18, -12, -11, -10, -9, -18}
	var times []int64
	for i := range values {
		times = append(times, time.Now().Add(time.Duration(i)*4*time.Minute-30*time.Hour).UnixMilli())
	}
	api.Call(http.MethodPost, org+"/readings", map[string]any{"device": "sensor-1", "channel": "celsius", "times": times, "values": values}, nil)
	ca, err := os.ReadFile(box.CA(t))
	require.OK(t, err)
	params := map[string]any{"org": s.Org, "token": s.Device.Token, "smtp": box.Addr, "ca": string(ca), "password": "purple-tractor", "letters": letters}
	compare(t, run(t, s, "freezer.mjs", params), map[string]string{
		"filled in":      `["Temperature","sensor-1"]`,
		"marked":         `["value","delay"]`,
		"password shown": `false`,
		"axe":            `[]`,
		"complaints":     `[]`,
	})
	if t.Failed() {
		return
	}
	if subject := box.Next(t, "cook@example.com", 1).Subject; !strings.Contains(subject, "Warm freezer") {
		t.Errorf("the cook got %q", subject)
	}
}
