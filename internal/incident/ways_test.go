package incident

import (
	"slices"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/incident/exposure"
	"github.com/keepmq/keepmq/internal/storage/store"
)

func TestPlanNamesWhatItCannotShut(t *testing.T) {
	w := start(t)
	thief := w.invite(w.admin, w.org, "owner")
	require.OK(t, w.DB.Update(store.ForAll(w.ctx), func(tx *store.Tx) error {
		for _, action := range []string{"org.export", "alert.emails", "org.brand", "later.release"} {
			require.OK(t, thief.Record(w.ctx, tx, w.org, action, "x", nil))
		}
		return nil
	}))
	x := require.Value(w.Open(w.ctx, w.admin, w.org, NewIncident{Title: "Stolen session", Credential: exposure.Name(thief.Principal)}))
	var got []string
	for _, step := range require.Value(w.Contain(w.ctx, w.admin, w.org, x.ID, Measures{DryRun: true})).Steps {
		if step.State == Manual && step.Action != password {
			got = append(got, step.Action+" "+step.Credential)
		}
	}
	if want := []string{"disclosed export:x", "review alert-emails:x", "review change:later.release"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
