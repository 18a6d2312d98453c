package alert

import (
	"slices"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

func TestMembershipOnWhichKeysStand(t *testing.T) {
	w := newWorld(t, nil)
	ctx := t.Context()
	exec := func(q string, args ...any) {
		require.OK(t, w.DB.Update(store.ForAll(ctx), func(tx *store.Tx) error { return store.Exec(ctx, tx, q, args...) }))
	}
	exec(`INSERT INTO person (id, name, admin, created_at) VALUES ('ann', 'Ann', FALSE, 1), ('bob', 'Bob', FALSE, 1)`)
	exec(`INSERT INTO member (org, person, role, created_at) VALUES ($1, 'ann', 'owner', 1), ($1, 'bob', 'owner', 1)`, w.org)
	ann := iam.Actor{Principal: auth.Principal{Kind: auth.Person, ID: "ann"}}
	_, _, err := w.Registry.Applications.CreateApplication(ctx, ann, records.Application{Org: w.org})
	require.OK(t, err)
	endIn := func(left time.Duration, want ...string) {
		t.Helper()
		exec(`UPDATE member SET expires_at = $1 WHERE person <> 'tester'`, w.time().Add(left).UnixMicro())
		require.OK(t, w.checkMemberships(ctx))
		require.OK(t, w.checkMemberships(ctx))
		all, err := w.Alerts(ctx, w.admin, w.org, Open, "", 10)
		require.OK(t, err)
		var got []string
		for _, a := range all {
			got = append(got, a.Rule+" "+a.Subject)
		}
		slices.Sort(got)
		if !slices.Equal(got, want) {
			t.Fatalf("with %v left: %q, want %q", left, got, want)
		}
	}
	const day, ending, lapsed = 24 * time.Hour, "member.ending person:ann", "member.lapsed person:ann"
	endIn(8 * day)
	endIn(6*day, ending)
	endIn(-day, ending, lapsed)
	endIn(30 * day)

	// A member of single sign-on has just been warned, and is not warned again each night.
	exec(`UPDATE member SET provider = 'staff' WHERE person = 'ann'`)
	endIn(time.Hour)
	endIn(-time.Hour, lapsed)
}
