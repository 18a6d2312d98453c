package testtool

import (
	"os"
	"os/exec"
	"strings"
	"testing"
)

func TestMissingToolFailsOnlyInCI(t *testing.T) {
	const child = "KEEPMQ_TEST_NEEDS_TOOL"
	if os.Getenv(child) != "" {
		Need(t, os.Args[0], "no-such-tool")
		return
	}
	for ci, want := range map[string]string{"": "--- SKIP", "true": "--- FAIL"} {
		c := exec.Command(os.Args[0], "-test.v", "-test.run", t.Name())
		c.Env = append(os.Environ(), child+"=1", "CI="+ci)
		out, err := c.CombinedOutput()
		if !strings.Contains(string(out), want) || !strings.Contains(string(out), "no-such-tool is missing") {
			t.Errorf("with CI=%q: %v\n%s", ci, err, out)
		}
	}
}
