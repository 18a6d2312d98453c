package postgres

import (
	"testing"

	"github.com/keepmq/keepmq/internal/base/testtier"
)

// These tests need a PostgreSQL server.
func TestMain(m *testing.M) {
	testtier.MarkPackage(testtier.Slow)
	m.Run()
}
