package testtool

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/base/testtier"
)

func TestMissingToolFailsOnlyInCI(t *testing.T) {
	const child = "KEEPMQ_TEST_NEEDS_TOOL"
	if os.Getenv(child) != "" {
		Need(t, os.Args[0], "no-such-tool")
		return
	}
	for ci, want := range map[string]string{"": "--- SKIP", "true": "--- FAIL"} {
		c := exec.Command(os.Args[0], "-test.v", "-test.run", t.Name())
		c.Env = append(os.Environ(), child+"=1", "CI="+ci, testtier.SkipVariable+"=")
		out, err := c.CombinedOutput()
		if !strings.Contains(string(out), want) || !strings.Contains(string(out), "no-such-tool is missing") {
			t.Errorf("with CI=%q: %v\n%s", ci, err, out)
		}
	}
}

func TestToolInMakeTestNeedsAMark(t *testing.T) {
	const child = "KEEPMQ_TEST_USES_TOOL"
	if os.Getenv(child) != "" {
		Need(t, os.Args[0])
		return
	}
	c := exec.Command(os.Args[0], "-test.run", t.Name())
	c.Env = append(os.Environ(), child+"=1", testtier.SkipVariable+"=Slow")
	out, err := c.CombinedOutput()
	if err == nil || !strings.Contains(string(out), "must begin with testtier.Mark(t, testtier.Slow)") {
		t.Errorf("%v\n%s", err, out)
	}
}
