package services

import (
	"context"
	"fmt"
	"strings"

	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/operations/catalog"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// InUse reports whether an organisation has stored anything for the resource of that name. It checks no permission.
func (s *Set) InUse(ctx context.Context, org auth.OrgID, name string) (used bool, err error) {
	var tests []string
	for _, r := range catalog.Resources {
		if r.Name != name {
			continue
		}
		for table := range strings.FieldsSeq(r.Tables.Org + " " + r.Tables.Device + " " + r.Tables.Swept) {
			tests = append(tests, `EXISTS (SELECT 1 FROM `+table+` WHERE org = $1)`)
		}
	}
	if len(tests) == 0 {
		return false, fmt.Errorf("the resource %q has no tables", name)
	}
	err = store.Row(store.ForOrg(ctx, string(org)), s.db, `SELECT `+strings.Join(tests, " OR "), org).Scan(&used)
	return used, err
}
