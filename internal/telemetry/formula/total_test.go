package formula

import (
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/telemetry/reading"
)

func TestIsTotal(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]bool{
		`($previous(x) ?? 0) + $previous(running) * $since(running) / 3600`:       true,
		`($previous(x) ?? 0) + (kwh - $previous(kwh)) * metadata.price`:           true,
		`($previous(x) ?? 0) + (door = "open" ? 1 : 0)`:                           true,
		`0.9 * ($previous(x) ?? kw) + 0.1 * kw`:                                   false,
		`$max([$previous(x) ?? kw, kw])`:                                          false,
		`kwh >= $previous(kwh) ? (kwh - $previous(kwh)) * 3600 / $since(kwh) : 0`: false,
	} {
		p, err := CompileOne(reading.Meanings{"x": {Formula: &reading.Formula{Text: text}}}, "x")
		require.OK(t, err)
		if p.IsTotal() != want {
			t.Errorf("%s: want %v", text, want)
		}
	}
}
