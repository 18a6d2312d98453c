// Package testtool decides what becomes of a test that needs a program which is not installed.
package testtool

import (
	"os"
	"os/exec"
	"testing"
)

// Missing ends a test whose tool is not installed. It skips the test, unless CI is "true":
// there a skipped test would hide that nothing was checked.
func Missing(t testing.TB, tool string) {
	t.Helper()
	if os.Getenv("CI") == "true" {
		t.Fatalf("%s is missing; scripts/setup-test installs it", tool)
	}
	t.Skipf("%s is missing; scripts/setup-test installs it", tool)
}

// Need calls Missing for the first of the programs that cannot be run.
func Need(t testing.TB, programs ...string) {
	t.Helper()
	for _, program := range programs {
		if _, err := exec.LookPath(program); err != nil {
			Missing(t, program)
		}
	}
}
