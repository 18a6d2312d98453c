package browser

import (
	"path/filepath"
	"testing"

	"github.com/keepmq/keepmq/test/framework/mailbox"
	"github.com/keepmq/keepmq/test/framework/server"
)

func TestFleet(t *testing.T) {
	t.Parallel()
	letters := t.TempDir()
	s := server.Start(t, filepath.Join(t.TempDir(), "data"), "--config", mailbox.New(t, mailbox.Options{Dir: letters}).Config(t))
	compare(t, run(t, s, "fleet.mjs", map[string]any{"letters": letters}), map[string]string{
		"imported":                  `["cold-2","cold-7","cold-10","sensor-1"]`,
		"found":                     `["cold-7"]`,
		"page was not loaded again": `true`,
		"why":                       `"Refused: wrong token"`,
		"mail":                      `["night@example.com",true,true]`,
		"the overview follows":      `"10.5 °C"`,
		"by value":                  `["cold-7","cold-2","cold-10","sensor-1"]`,
		"job":                       `"/devices/jobs/one"`,
		"complaints":                `[]`,
	})
}
