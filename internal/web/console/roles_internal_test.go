package console

import (
	"testing"

	"github.com/keepmq/keepmq/internal/iam/rbac"
)

// Every permission is under one subject: one that was forgotten could not be given.
func TestSubjectsHaveEveryPermission(t *testing.T) {
	var all rbac.Set
	for _, s := range subjects {
		if all&s.Set != 0 {
			t.Errorf("%s has what another subject has, too: %s", s.Words, all&s.Set)
		}
		all |= s.Set
	}
	if all != rbac.All {
		t.Errorf("under no subject: %s", rbac.All&^all)
	}
}
