package postgres

import (
	"slices"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
)

// A route stores its URL without the user. That must name the same hosts as the one that was checked.
func FuzzHosts(f *testing.F) {
	f.Add("u:p@db1:5432,[::1]:6432/plant")
	f.Add("%2Fvar%2Frun/plant")
	f.Add("/plant?host=/run,db&port=1,2")
	f.Fuzz(func(t *testing.T, rest string) {
		u, err := ParseURL("postgres://" + rest)
		if err != nil {
			return
		}
		checked, err := Hosts(u)
		if err != nil || len(u.Path) < 2 { // check refuses one without a database
			return
		}
		u.User = nil
		stored, err := ParseURL(u.String())
		require.OK(t, err)
		if hosts, err := Hosts(stored); err != nil || !slices.Equal(hosts, checked) {
			t.Errorf("%v became %v: %v", checked, hosts, err)
		}
	})
}
