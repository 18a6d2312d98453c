package backup

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"filippo.io/age"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/operations/backup/archive"
	"github.com/keepmq/keepmq/internal/operations/backup/place"
	"github.com/keepmq/keepmq/internal/storage/store"
)

func (in *installation) status() Status {
	in.t.Helper()
	status, err := in.Status(in.t.Context(), in.admin)
	require.OK(in.t, err)
	return status
}

func (in *installation) expectWarning(want string) {
	in.t.Helper()
	if got := strings.Join(in.status().Places[0].Warnings(), " "); !strings.Contains(got, want) {
		in.t.Errorf("the warnings are %q, want %q", got, want)
	}
}

func (in *installation) expectOpenAlerts(rule string, want int) {
	in.t.Helper()
	got, err := store.Value[int](store.ForAll(in.t.Context()), in.DB, `SELECT COUNT(*) FROM alert WHERE rule = $1 AND state = 'open'`, rule)
	require.OK(in.t, err)
	if got != want {
		in.t.Errorf("%d alerts %s are open, want %d", got, rule, want)
	}
}

func TestDeletedOrganisationIsNotBackedUpAgain(t *testing.T) {
	t.Parallel()
	in, ctx := newInstallation(t), t.Context()
	gone, other := in.newOrg("Gone"), in.newOrg("Other")
	in.backUp()
	p, err := place.Open(ctx, in.place)
	require.OK(t, err)
	require.OK(t, archive.Archive{Place: p}.Shred(ctx, string(gone))) // by a state of the server that is lost
	require.OK(t, p.Close())

	in.backUp()
	for _, dir := range []string{"keys", "data"} {
		if files, _ := os.ReadDir(filepath.Join(in.place.Address, dir, string(gone))); len(files) > 0 {
			t.Errorf("%s has %d files of the deleted organisation", dir, len(files))
		}
	}
	src, err := in.unlock(in.operator)
	require.OK(t, err)
	if !slices.Equal(src.Deleted, []string{string(gone)}) || !slices.Contains(src.Orgs(), other) {
		t.Errorf("a restore has %v, and leaves out %v", src.Orgs(), src.Deleted)
	}
	state, err := src.LoadState(ctx, filepath.Join(t.TempDir(), "state.db"))
	require.OK(t, err)
	require.OK(t, state.Close())
	require.OK(t, in.finish(in.Verify(in.admin)))
	in.expectWarning("not backed up here: " + string(gone))
	require.OK(t, in.resolveAlerts(ctx))
	in.expectOpenAlerts("backup.undeleted", 1)

	require.OK(t, in.Registry.Orgs.DeleteOrg(ctx, in.admin, gone))
	require.OK(t, in.finish(in.Verify(in.admin)))
	require.OK(t, in.resolveAlerts(ctx))
	in.expectOpenAlerts("backup.undeleted", 0)
}

// remember returns a function that takes the settings back to their present state. It gives each place the token, as a
// restore or a promotion does.
func (in *installation) remember() (goBack func(token string)) {
	ctx := in.t.Context()
	earlier, err := in.settings(ctx)
	require.OK(in.t, err)
	return func(token string) {
		require.OK(in.t, in.change(ctx, func(_ *store.Tx, set *settings) error {
			*set = *earlier
			for _, t := range set.Targets {
				t.Tokens = []string{token}
			}
			return nil
		}))
	}
}

func (in *installation) backUpEverywhere(takeOver bool) error {
	in.t.Helper()
	return in.finish(in.Create(in.t.Context(), in.admin, nil, takeOver))
}

func (in *installation) addPlace() place.Access {
	in.t.Helper()
	p := place.Access{Address: in.t.TempDir()}
	require.OK(in.t, in.finish(in.Create(in.t.Context(), in.admin, &p, false)))
	return p
}

func (in *installation) replaceKey() *age.X25519Identity {
	in.t.Helper()
	key, err := age.GenerateX25519Identity()
	require.OK(in.t, err)
	require.OK(in.t, in.SetKey(in.t.Context(), in.admin, key.Recipient().String(), true))
	return key
}

// https://github.com/solectrus/postgres-s3-backup/issues/3
func TestLongerRetentionOutlastsARestore(t *testing.T) {
	t.Parallel()
	for _, token := range []string{tokenRestored, tokenPromoted} {
		in, ctx := newInstallation(t), t.Context()
		require.OK(t, in.SetRetention(ctx, in.admin, Retention{}))
		in.backUp()
		second := in.addPlace()
		old := filepath.Join(in.place.Address, "backups", "2020-01-01T000000.000Z")
		require.OK(t, os.WriteFile(old, nil, 0o600))
		goBack := in.remember()
		require.OK(t, in.SetRetention(ctx, in.admin, Retention{Forever: true}))
		require.OK(t, in.finish(in.Create(ctx, in.admin, &second, false))) // the first place does not learn of it

		goBack(token)
		require.OK(t, in.backUpEverywhere(token == tokenRestored))
		if _, err := os.Stat(old); err != nil || !in.status().Keep.Forever {
			t.Errorf("%s: the retention is %+v, and the old backup: %v", token, in.status().Keep, err)
		}
		in.expectWarning("kept longer")
		in.expectOpenAlerts("storage.rollback", 1)
	}
}

func TestRestoreUndoesAShorterRetention(t *testing.T) {
	t.Parallel()
	in := newInstallation(t)
	in.backUp()
	want, goBack := in.status().Keep, in.remember()
	require.OK(t, in.SetRetention(t.Context(), in.admin, Retention{Days: 1}))
	in.backUp()
	goBack(tokenRestored)
	require.OK(t, in.backUpEverywhere(true))
	if got := in.status().Keep; got != want {
		t.Errorf("the retention is %+v, want %+v", got, want)
	}
}

// https://github.com/datalust/seq-tickets/issues/534
func TestRestoredServerDoesNotUseAReplacedKey(t *testing.T) {
	t.Parallel()
	in, ctx := newInstallation(t), t.Context()
	in.backUp()
	goBack := in.remember()
	key := in.replaceKey()
	if len(in.chosen) == 0 {
		t.Error("the new key waits for the next round")
	}
	require.OK(t, in.publishDecisions(ctx, map[attempt]time.Time{})) // no backup follows

	goBack(tokenRestored)
	for range 2 {
		expectError(t, in.backUpEverywhere(true), "key was replaced")
	}
	if set := require.Value(in.settings(ctx)); !set.Targets[0].awaitsTakeOver() {
		t.Error("the refused take-over has shut the original out")
	}
	require.OK(t, in.SetKey(ctx, in.admin, key.Recipient().String(), true))
	require.OK(t, in.backUpEverywhere(true))
	_, err := in.unlock(key)
	require.OK(t, err)
}

func TestForgottenPlaceStaysForgottenAfterARestore(t *testing.T) {
	t.Parallel()
	in, ctx := newInstallation(t), t.Context()
	forgotten := in.addPlace()
	in.backUp()
	goBack := in.remember()
	require.OK(t, in.Forget(ctx, in.admin, forgotten.Address))
	in.backUp()

	goBack(tokenRestored)
	require.OK(t, in.backUpEverywhere(true))
	indexes, err := os.ReadDir(filepath.Join(forgotten.Address, "backups"))
	require.OK(t, err)
	if places := in.status().Places; len(places) != 1 || len(indexes) != 1 {
		t.Fatalf("the server has %d places, and the forgotten one %d backups", len(places), len(indexes))
	}
	in.expectWarning(forgotten.Address + " is dropped again")

	require.OK(t, in.finish(in.Create(ctx, in.admin, &forgotten, true)))
	if places := in.status().Places; len(places) != 2 {
		t.Errorf("after the place was named again, the server has %d", len(places))
	}
}

func TestTakeOverSaysThatALaterPlaceIsMissing(t *testing.T) {
	t.Parallel()
	in := newInstallation(t)
	in.backUp()
	goBack := in.remember()
	in.addPlace()
	require.OK(t, in.publishDecisions(t.Context(), map[attempt]time.Time{}))

	goBack(tokenRestored)
	require.OK(t, in.backUpEverywhere(true))
	in.expectWarning("Places that were added later (1) were not restored")
	in.expectOpenAlerts("storage.rollback", 1)
}

func TestOlderOrForgedDecisionsAreIgnored(t *testing.T) {
	t.Parallel()
	in, ctx := newInstallation(t), t.Context()
	in.backUp()
	in.remember()(tokenRestored)
	in.replaceKey()
	require.OK(t, in.SetRetention(ctx, in.admin, Retention{Days: 1}))
	require.OK(t, in.backUpEverywhere(true))

	p, err := place.Open(ctx, in.place)
	require.OK(t, err)
	forged := archive.Owner{Installation: in.installation(), Token: "other", Decisions: []byte(`{"Key":"other","KeyAt":9000000000000000000}`)}
	require.OK(t, archive.Archive{Place: p}.SetOwner(ctx, forged))
	require.OK(t, p.Close())
	require.OK(t, in.backUpEverywhere(true))
	if got := in.status().Keep; got != (Retention{Days: 1}) {
		t.Errorf("the retention is %+v", got)
	}
	in.expectOpenAlerts("storage.rollback", 0)
}

// https://github.com/Skyfay/DBackup/issues/108
func TestNewKeyMakesABackupDue(t *testing.T) {
	t.Parallel()
	in := newInstallation(t)
	expectDue := func(want bool) {
		t.Helper()
		set, err := in.settings(t.Context())
		require.OK(t, err)
		if got := set.isDue(set.Targets[0]); got != want {
			t.Errorf("a backup is due: %v, want %v", got, want)
		}
	}
	in.backUp()
	expectDue(false)
	in.replaceKey()
	expectDue(true)
	in.backUp()
	expectDue(false)
}

func TestFailureBeforeATakeOverOrANewKeyPausesNothingAfterIt(t *testing.T) {
	t.Parallel()
	in := newInstallation(t)
	seen := map[attempt]bool{}
	expectNew := func(after string) {
		t.Helper()
		set, err := in.settings(t.Context())
		require.OK(t, err)
		next := set.attemptAt(set.Targets[0])
		if seen[next] {
			t.Errorf("an earlier failure would pause backups after %s", after)
		}
		seen[next] = true
	}
	in.backUp()
	in.remember()(tokenRestored)
	expectNew("a restore")
	require.OK(t, in.backUpEverywhere(true))
	expectNew("a take-over")
	in.replaceKey()
	expectNew("a new key")
}

func TestRestoredServerAlertsOnceItsOwnRevocationsReachNoPlace(t *testing.T) {
	t.Parallel()
	in, ctx := newInstallation(t), t.Context()
	plant := in.newOrg("Plant")
	in.addPump(plant, "1", 1)
	in.backUp()
	in.remember()(tokenRestored)
	require.OK(t, in.noteRestoredJournal(ctx))
	problem := func() string {
		require.OK(t, in.publishToAll(ctx))
		return in.status().Places[0].Problem(time.Now().Add(journalLate + time.Minute))
	}
	if got := problem(); got != "" {
		t.Errorf("a copy that has decided nothing has the problem %q", got)
	}
	require.OK(t, in.Registry.Orgs.SetOrgDisabled(ctx, in.admin, plant, true))
	if got := problem(); !strings.Contains(got, "revocations cannot be written") {
		t.Errorf("after a decision, the problem is %q", got)
	}
	require.OK(t, in.backUpEverywhere(true))
	require.Eventually(t, time.Minute, "the problem ends with the take-over", func() bool { return problem() == "" })
}
