package command

import (
	"strings"
	"testing"
)

func TestRepeatedFlagIsRefused(t *testing.T) {
	t.Parallel()
	first, second := t.TempDir(), t.TempDir()
	for _, line := range [][]string{{"--dir", first, "--dir", second}, {"password", "--dir", first, "--dir", second}} {
		var out strings.Builder
		if code := Run(t.Context(), line, strings.NewReader(""), &out, &out); code != 2 || !strings.Contains(out.String(), "--dir takes one value") {
			t.Errorf("%q: exit code %d: %s", line, code, &out)
		}
	}
}
