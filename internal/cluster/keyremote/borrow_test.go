package keyremote

import (
	"context"
	"net"
	"os"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/cluster/rpc"
	"github.com/keepmq/keepmq/internal/storage/keyring"
	"github.com/keepmq/keepmq/internal/storage/store"
	"github.com/keepmq/keepmq/internal/storage/store/dbtest"
)

func TestMain(m *testing.M) { os.Exit(dbtest.Main(m)) }

func TestBorrowerFollowsRotations(t *testing.T) {
	const org = "abc123"
	ctx, dir, additional := t.Context(), t.TempDir(), []byte("keepmq message 1\x00")
	db := dbtest.Open(t, dir)
	ring, err := keyring.Open(ctx, dir, db)
	require.OK(t, err)
	require.OK(t, db.Update(store.ForAll(ctx), func(tx *store.Tx) error { return ring.Create(ctx, tx, org) }))
	borrow := func() (*keyring.Sealer, *rpc.Conn) {
		var lending, borrowing rpc.Mux
		var toLender *rpc.Conn
		b := NewBorrower(func(context.Context) (*rpc.Conn, error) { return toLender, nil })
		b.Handle(&borrowing)
		Handle(&lending, ring, keyring.Messages)
		near, far := net.Pipe()
		toLender = rpc.Open(near, &borrowing)
		toBorrower := rpc.Open(far, &lending)
		t.Cleanup(func() { toBorrower.Close() })
		s, err := b.Sealer(ctx, org)
		require.OK(t, err)
		return s, toBorrower
	}
	current, link := borrow()
	late, _ := borrow()
	removed, cut := borrow()
	cut.Close()
	before := current.Seal(nil, []byte("text"), additional)

	require.OK(t, db.Update(store.ForAll(ctx), func(tx *store.Tx) error { return ring.RotateOrg(ctx, tx, org, nil) }))
	require.OK(t, Refresh(ctx, link, org))

	after := current.Seal(nil, []byte("text"), additional)
	for name, s := range map[string]*keyring.Sealer{"current": current, "late": late, "removed": removed} {
		_, oldErr := s.Open(nil, before, additional)
		_, newErr := s.Open(nil, after, additional)
		if oldErr != nil || (newErr != nil) != (s == removed) {
			t.Errorf("%s: the old message: %v; the new one: %v", name, oldErr, newErr)
		}
	}
}
