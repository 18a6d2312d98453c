package cluster

import (
	"testing"

	"github.com/keepmq/keepmq/internal/base/testtier"
)

// These tests run up to nine nodes in one process. Beside other tests it gets a sixth of a core, and their leases run out.
func TestMain(m *testing.M) {
	testtier.MarkPackage(testtier.Timed)
	m.Run()
}
