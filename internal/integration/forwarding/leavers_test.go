package forwarding

import (
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/leavers"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

func TestAddressesThatALeaverChoseAreEnded(t *testing.T) {
	w, ctx := start(t), t.Context()
	w.registry.Access.AddBelongings(w.Belongings())
	require.OK(t, w.db.Update(store.ForAll(ctx), func(tx *store.Tx) error {
		if err := store.Exec(ctx, tx, `INSERT INTO person (id, name, admin, created_at) VALUES ('lea', 'Lea', FALSE, 1)`); err != nil {
			return err
		}
		return store.Exec(ctx, tx, `INSERT INTO member (org, person, role, created_at) VALUES ($1, 'lea', 'manager', 1)`, ours)
	}))
	lea := iam.Actor{Principal: auth.Principal{Kind: auth.Person, ID: "lea"}}
	action := func(maker, editor iam.Actor) string {
		x := require.Value(w.CreateAction(ctx, maker, ours, Action{Item: Item{Name: "call"}, Enabled: true, Request: Request{URL: w.receiver.URL}}))
		require.Value(w.UpdateAction(ctx, editor, ours, x.ID, func(x *Action) error {
			x.Description = "edited"
			return nil
		}))
		return x.ID
	}
	hers, other := action(lea, root), action(root, lea)
	connector := w.connect()
	require.Value(w.UpdateRemote(ctx, lea, ours, connector.Service, func(r *Remote) { r.Credentials.URL = w.receiver.URL + "/lea" }))

	require.Value(w.registry.Leavers.Remove(ctx, root, ours, "lea", leavers.Choices{Default: leavers.Choice{Action: leavers.End}}))
	if require.Value(w.Action(ctx, root, ours, hers)).Enabled || !require.Value(w.Action(ctx, root, ours, other)).Enabled {
		t.Error("want only the action with her address disabled")
	}
	if c := require.Value(w.Connector(ctx, root, ours, connector.ID)); c.Enabled || len(c.Rules) != len(connector.Rules) {
		t.Errorf("the connector to her address: %+v", c)
	}
}
