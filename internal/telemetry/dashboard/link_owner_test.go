package dashboard

import (
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// Earlier releases kept the links of a member who was removed.
func TestLinkOfAnEarlierMembershipStaysEnded(t *testing.T) {
	w, ctx := newWorld(t), t.Context()
	id := w.share(everybody, w.busyFleet()...)
	token := w.link(id, LinkTerms{})
	link := require.Value(w.Links(ctx, w.owner, w.org, id))[0]
	w.equal(link.Problem, "")
	require.OK(t, w.DB.Update(store.ForAll(ctx), func(tx *store.Tx) error {
		return store.Exec(ctx, tx, `UPDATE member SET created_at = $1`, link.Created.UnixMicro()+1)
	}))
	w.dead(token)
	w.equal(require.Value(w.Links(ctx, w.owner, w.org, id))[0].Problem, "its owner was removed; create a new link")
}

func TestLinkKeepsItsReach(t *testing.T) {
	w, ctx := newWorld(t), t.Context()
	id, maker := w.share(everybody, w.busyFleet()...), w.key(rbac.Manager, "acme")
	_, token, err := w.CreateLink(ctx, maker, w.org, id, LinkTerms{})
	require.OK(t, err)
	give := func(groups ...string) {
		key := records.Application{Org: w.org, Key: maker.Principal.ID, Role: rbac.Manager, Limited: groups != nil, Groups: groups}
		require.OK(t, w.registry.Applications.SetApplicationRights(ctx, w.owner, key))
	}
	showsOnlyAcme := func() {
		t.Helper()
		w.equal(w.summary(require.Value(w.OpenLink(ctx, w.org, token, "", ""))), acmeFleet)
	}
	// As an earlier release has stored it.
	require.OK(t, w.DB.Update(store.ForAll(ctx), func(tx *store.Tx) error { return store.Exec(ctx, tx, `UPDATE dashboard_link SET reach = ''`) }))
	require.OK(t, ConvertReach(store.ForAll(ctx), w.DB))

	give()
	showsOnlyAcme()
	give("rival")
	w.dead(token)
	w.equal(require.Value(w.Links(ctx, w.owner, w.org, id))[0].Problem, "it shows devices that its owner no longer has; give them back, or create a new link")
	give("acme", "rival")
	showsOnlyAcme()
}
