package dashboard

import (
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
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
