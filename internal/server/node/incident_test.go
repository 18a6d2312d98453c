package node

import (
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/incident"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// No foreign key deletes incidents, so the node must give the registry the function that does.
func TestIncidentsGoWithTheirOrganisation(t *testing.T) {
	t.Parallel()
	h := startHalves(t)
	n, ctx := h.control, h.ctx
	org := n.first.Org.ID
	_, err := n.services.Incidents.Open(ctx, h.admin, org, incident.NewIncident{Title: "A lost key", Credential: "application:" + n.first.Application.Key})
	require.OK(t, err)

	require.OK(t, n.registry.Orgs.DeleteOrg(ctx, h.admin, org))

	var left []string
	require.OK(t, n.db.View(store.ForAll(ctx), func(tx *store.Tx) (err error) {
		left, err = store.Column[string](ctx, tx, `SELECT title FROM incident`)
		return err
	}))
	if len(left) > 0 {
		t.Errorf("incidents outlive their organisation: %q", left)
	}
	unreadable, err := n.ring.Unreadable(ctx, records.AllOrgs)
	if err != nil || len(unreadable) > 0 {
		t.Errorf("organisations without a key: %v, %v", unreadable, err)
	}
}
