package route

import (
	"context"
	"testing"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/leavers"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/integration/route/delivery"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/resource"
	"github.com/keepmq/keepmq/internal/storage/store"
)

func TestRouteToAnAddressThatALeaverChoseIsPaused(t *testing.T) {
	f, ctx := start(t), t.Context()
	f.registry.Access.AddBelongings(f.ChosenAddresses())
	require.OK(t, f.cfg.DB.Update(store.ForAll(ctx), func(tx *store.Tx) error {
		if err := store.Exec(ctx, tx, `INSERT INTO person (id, name, admin, created_at) VALUES ('lea', 'Lea', FALSE, 1)`); err != nil {
			return err
		}
		return store.Exec(ctx, tx, `INSERT INTO member (org, person, role, created_at) VALUES ($1, 'lea', 'manager', 1)`, ours)
	}))
	lea := iam.Actor{Principal: auth.Principal{Kind: auth.Person, ID: "lea"}}
	f.owner = f.key(records.Application{Org: ours, Role: rbac.Manager})
	spec := f.toReceiver("site/#")
	f.create("hers", spec)
	f.create("edited", spec)
	require.Value(f.Update(ctx, lea, ours, "hers", Change{To: new(f.receiver.URL + "/lea"), Password: new("hers")}))
	require.Value(f.Update(ctx, lea, ours, "edited", Change{BatchSize: new(5)}))

	inOurs := func(step func(context.Context, *store.Tx, iam.Actor, auth.OrgID) (int, error)) {
		ctx := iam.ForOrg(ctx, ours)
		require.OK(t, f.cfg.DB.Update(ctx, func(tx *store.Tx) error {
			_, err := step(ctx, tx, root, ours)
			return err
		}))
		f.cfg.Runner.Sync(ctx)
	}
	inOurs(PauseRestored) // a removal after a restore holds when the routes are resumed
	require.Value(f.registry.Leavers.Remove(ctx, root, ours, "lea", leavers.Choices{Default: leavers.Choice{Action: leavers.End}}))
	inOurs(ResumeRestored)
	f.await("hers", in(delivery.Paused))
	f.await("edited", idle)
}

func TestEditDoesNotStartARouteThatStoppedWithItsOwner(t *testing.T) {
	f, ctx := start(t), t.Context()
	f.create("out", f.toReceiver("site/#"))
	require.OK(t, f.registry.Applications.SetApplicationDisabled(ctx, root, ours, f.owner.Principal.ID, true))
	editor := f.key(records.Application{Org: ours, Role: rbac.Owner})
	_, err := f.Update(ctx, editor, ours, "out", Change{BatchSize: new(5)})
	f.refused(err, errs.Conflict, "take it over first")
	unchanged := Change{From: new("site/#")} // as a form sends it
	if got := require.Value(f.Update(ctx, editor, ours, "out", unchanged)).Owner; got != editor.Principal {
		t.Errorf("the owner is %v", got)
	}
}

func TestDeletionOfAGroupNamesItsRoutes(t *testing.T) {
	f := start(t)
	f.withHall()
	spec := f.toReceiver("site/#")
	f.create("all", spec)
	spec.Devices = NamedDevices(nil, []string{"hall"})
	f.create("out", spec)
	ctx := store.ForAll(t.Context())
	uses := require.Value(store.Read(ctx, f.cfg.DB, func(tx *store.Tx) ([]resource.Use, error) { return groupUses(ctx, tx, ours) }))
	if len(uses) != 1 || uses[0].Name != "out" || uses[0].Target != "hall" {
		t.Errorf("got %+v", uses)
	}
}
