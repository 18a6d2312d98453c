package transfer

import (
	"fmt"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/mqtt/quota"
)

func TestFormerDefaultLimitsAreNotImported(t *testing.T) {
	const choices = `{"record": {"action": "org.limits", "detail": {"preset": "watson-standard"}}}
{"record": {"action": "type.mapping", "target": "meter", "detail": {"before": "{\"register\":5}", "mapping": "{\"register\":1000}"}}}`
	preset, _ := quota.Preset(quota.WatsonStandard)
	for name, c := range map[string]struct {
		log           string
		present, stay bool
	}{"unchosen": {}, "chosen": {log: choices, stay: true}, "of this release": {present: true, stay: true}} {
		files := map[string]string{auditFile: c.log, "types.jsonl": `{"id": "meter", "mapping": {"preset": "tasmota", "register": 1000}}`}
		for part, kind := range limitParts {
			for limit, value := range preset[kind] {
				files[part+".jsonl"] += fmt.Sprintf(`{"name": %q, "set": %d}`+"\n", limit, value)
			}
		}
		files["limits.jsonl"] += `{"name": "org.groups", "set": 7}`
		a := formerExport(files)
		a.Manifest.ChosenLimits = c.present
		im, lines := &importer{archive: a}, 0
		for part := range limitParts {
			require.OK(t, im.Each(part, func(line object) error {
				lines++
				if line.Has("set") != (c.stay || line.Text("name") == "org.groups") {
					t.Errorf("%s: %s has %s", name, part, line)
				}
				return nil
			}))
		}
		require.OK(t, im.Each("types", func(line object) error {
			lines++
			if m := line.Child("mapping"); m.Has("register") != c.stay || !m.Has("preset") {
				t.Errorf("%s: %s", name, line)
			}
			return nil
		}))
		if lines != 16 {
			t.Errorf("%s: %d lines", name, lines)
		}
	}
}
