// Package smoke is the short tour of the built program that make test takes. It needs only Go, and
// asserts no time, so it passes on a busy machine.
package smoke

import (
	"os"
	"testing"

	"github.com/keepmq/keepmq/test/framework/server"
)

func TestMain(m *testing.M) {
	// make test sets GOGC for the tests of packages. The server is to run with its defaults.
	if err := os.Unsetenv("GOGC"); err != nil {
		panic(err)
	}
	server.Main(m)
}
