// Package testtool finds the programs that tests need, and decides what becomes of a test whose program is missing.
// Importing it adds the unpacked programs to the end of PATH.
package testtool

import (
	"os"
	"testing"

	"github.com/keepmq/keepmq/internal/base/testtier"
)

// Uses fails a test that uses a tool in make test, which needs only Go. Such a test lacks the mark testtier.Slow.
func Uses(t testing.TB, tool string) {
	t.Helper()
	if testtier.Skips(testtier.Slow) {
		t.Fatalf("this test needs %s, so it must begin with testtier.Mark(t, testtier.Slow)", tool)
	}
}

// Missing ends a test whose tool is not installed. It skips the test, unless CI is "true":
// there a skipped test would hide that nothing was checked.
func Missing(t testing.TB, tool string) {
	t.Helper()
	Uses(t, tool)
	if os.Getenv("CI") == "true" {
		t.Fatalf("%s is missing; scripts/setup-test installs it", tool)
	}
	t.Skipf("%s is missing; scripts/setup-test installs it", tool)
}

// Need calls Missing for the first of the programs that Find does not find.
func Need(t testing.TB, programs ...string) {
	t.Helper()
	for _, program := range programs {
		Path(t, program)
	}
}
