package records

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// CheckNoProviderGives refuses the deletion of a group of devices that a sign-in provider gives to its people.
// They would otherwise get a later group of the same name.
func CheckNoProviderGives(ctx context.Context, tx *store.Tx, org auth.OrgID, group string) error {
	type provider struct{ name, roles string }
	const q = `SELECT name, roles FROM sign_in_provider WHERE org = $1 ORDER BY name`
	all, err := store.Collect(ctx, tx, func(p *provider) []any { return []any{&p.name, &p.roles} }, q, org)
	if err != nil {
		return fmt.Errorf("list sign-in providers: %w", err)
	}
	for _, p := range all {
		var entries []struct {
			Groups []string `json:"groups"`
		}
		if err := json.Unmarshal([]byte(p.roles), &entries); err != nil {
			return fmt.Errorf("decode roles: %w", err)
		}
		for _, entry := range entries {
			if slices.Contains(entry.Groups, group) {
				return errs.E(errs.Conflict, "the sign-in provider %q gives the group %q to its people; take it out of the provider's roles first", p.name, group)
			}
		}
	}
	return nil
}
