package incident

import (
	"slices"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/incident/exposure"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// Whoever sets the key and the place of backups gets a copy of everything, twice a day.
func TestContainmentFlagsBackups(t *testing.T) {
	w := start(t)
	thief := w.invite(w.admin, w.org, "owner")
	ok(w.DB.Update(store.ForAll(w.ctx), func(tx *store.Tx) error {
		ok(thief.Record(w.ctx, tx, "", "backup.key", "backups", nil))
		return thief.Record(w.ctx, tx, "", "backup.place", "s3://elsewhere", nil)
	}))
	x := must(w.Open(w.ctx, w.admin, "", "Stolen session", exposure.Name(thief.Principal), time.Time{}))
	steps := must(w.Contain(w.ctx, w.admin, "", x.ID, Measures{DryRun: true})).Steps
	for _, want := range []string{"backup-key:backups", "backup-place:s3://elsewhere"} {
		if !slices.ContainsFunc(steps, func(s Step) bool { return s.Action == review && s.Credential == want }) {
			t.Errorf("%s is not flagged: %+v", want, steps)
		}
	}
}
