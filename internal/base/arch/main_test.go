package arch

import (
	"testing"

	"github.com/keepmq/keepmq/internal/base/testtier"
)

// These tests read the source, so the race detector would watch little but the tests themselves.
func TestMain(m *testing.M) {
	testtier.MarkPackage(testtier.NoRace)
	m.Run()
}
