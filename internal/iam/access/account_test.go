package access

import (
	"testing"

	"github.com/keepmq/keepmq/internal/iam/records"
)

func FuzzStoredRules(f *testing.F) {
	f.Add(`[{"Action":"publish","Filter":"#","Deny":false}]`)
	f.Add(`[]`)
	f.Fuzz(func(t *testing.T, s string) {
		rules, err := StoredRules(s)
		if err == nil && len(rules) > records.MaxRules {
			t.Fatal("too many rules")
		}
	})
}
