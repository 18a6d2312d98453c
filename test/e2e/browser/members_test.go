package browser

import (
	"path/filepath"
	"testing"

	"github.com/keepmq/keepmq/test/framework/server"
)

func TestMembers(t *testing.T) {
	t.Parallel()
	s := server.Start(t, filepath.Join(t.TempDir(), "data"))
	compare(t, run(t, s, "members.mjs", map[string]any{}), map[string]string{
		"ann may invite": `0`,
		"too wide":       `false`,
		"saved":          `"Saved."`,
		"and then":       `1`,
		"suspended":      `1`,
		"ann sees":       `"Not found"`,
		"group ticked":   `[false,true]`,
		"group cleared":  `[false,false]`,
		"all ticked":     `[true,false]`,
		"teams":          `"/teams"`,
		"complaints":     `[]`,
	})
}
