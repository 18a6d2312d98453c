package browser

import (
	"path/filepath"
	"testing"

	"github.com/keepmq/keepmq/test/framework/server"
)

// Somebody traces a device, and sees it connect, send and be refused as it happens.
func TestTrace(t *testing.T) {
	t.Parallel()
	s := server.Start(t, filepath.Join(t.TempDir(), "data"))
	compare(t, run(t, s, "trace.mjs", map[string]any{"org": s.Org, "device": map[string]string{"type": s.Device.Type, "id": s.Device.ID, "token": s.Device.Token}}), map[string]string{
		"connect":    `["CONNECT","connect"]`,
		"payload":    `"{\n  \"celsius\": 21.5\n}"`,
		"refused":    `["PUBACK","publish"]`,
		"paused":     `true`,
		"wrong":      `[]`,
		"too wide":   `false`,
		"complaints": `[]`,
	})
}
