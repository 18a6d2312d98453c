package browser

import (
	"path/filepath"
	"testing"

	"github.com/keepmq/keepmq/test/framework/server"
)

func TestLimits(t *testing.T) {
	t.Parallel()
	s := server.Start(t, filepath.Join(t.TempDir(), "data"))
	compare(t, run(t, s, "limits.mjs", map[string]any{}), map[string]string{
		"page":            `["/limits",4]`,
		"used":            `"0"`,
		"too wide":        `false`,
		"of a device":     `["/devices/one",["0","100,000"]]`,
		"device too wide": `false`,
		"complaints":      `[]`,
	})
}
