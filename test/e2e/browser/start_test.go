package browser

import (
	"path/filepath"
	"testing"

	"github.com/keepmq/keepmq/test/framework/server"
)

// From the link that the first start prints to the first message of a device.
func TestFirstRun(t *testing.T) {
	t.Parallel()
	s := server.Start(t, filepath.Join(t.TempDir(), "data"))
	compare(t, run(t, s, "start.mjs", map[string]any{"folder": t.TempDir()}), map[string]string{
		"a password that all know": `true`,
		"kept meanwhile":           `"ann@example.com"`,
		"then":                     `["/start/factor","A second factor"]`,
		"waits":                    `["/start/ready","Waiting for the first message"]`,
		"exit code":                `0`,
		"shows":                    `"celsius\n21.5"`,
		"after a reload":           `["/start/ready",false]`,
		"after going back":         `false`,
		"the overview":             `"My organisation"`,
		"last value":               `"21.5 °C"`,
		"asks for a password":      `0`,
		"presses":                  `4`,
		"complaints":               `[]`,
	})
}
