package hub

import (
	"strings"
	"testing"
	"unicode"
)

// FuzzSourcesIn reads stored configurations, which an earlier release may have checked less strictly.
func FuzzSourcesIn(f *testing.F) {
	f.Add("sources:\n- &a {name: a, address: 'opc.tcp://plc', username: u, password_file: p, security: None}\n- {<<: *a, name: b}\n")
	f.Add("sources: [{name: a, address: \"modbus://\\e[2J\", points: [{name: p, holding: 1}]}]")
	f.Fuzz(func(t *testing.T, text string) {
		sources, err := sourcesIn(text)
		if err != nil {
			return
		}
		for _, s := range sources {
			if strings.ContainsFunc(s.Address+s.Username, unicode.IsControl) {
				t.Errorf("%+v cannot be printed", s)
			}
		}
	})
}
