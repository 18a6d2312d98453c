package people

import (
	"math/rand/v2"
	"testing"
)

// keepsRole is compared with trying every set of groups.
func TestKeepsRole(t *testing.T) {
	t.Parallel()
	groups, roles := []string{"a", "b", "c", "d"}, []string{"manager", "viewer"}
	random := rand.New(rand.NewPCG(1, 2))
	mapping := func() (p SignInProvider) {
		for _, i := range random.Perm(len(groups))[:1+random.IntN(len(groups))] {
			p.Roles = append(p.Roles, GroupRole{Group: groups[i], Role: roles[random.IntN(len(roles))]})
		}
		return p
	}
	for range 2000 {
		old, changed := mapping(), mapping()
		role := old.Roles[random.IntN(len(old.Roles))].Role
		want := true
		for set := range 1 << len(groups) {
			var in []string
			for i, group := range groups {
				if set&(1<<i) != 0 {
					in = append(in, group)
				}
			}
			if old.roleOf(in) == role && changed.roleOf(in) != role {
				want = false
			}
		}
		// Only somebody who keeps the role may be spared, and nobody is asked to sign in again for an entry at the end.
		got := keepsRole(old.Roles, changed.Roles, role)
		if got && !want {
			t.Fatalf("from %v to %v, %s is said to be kept", old.Roles, changed.Roles, role)
		}
		if !keepsRole(old.Roles, append(old.Roles, GroupRole{Group: "e", Role: "viewer"}), role) {
			t.Fatalf("an entry after %v takes %s", old.Roles, role)
		}
	}
}
