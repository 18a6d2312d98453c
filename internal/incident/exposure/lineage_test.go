package exposure

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/base/testtier"
	"github.com/keepmq/keepmq/internal/base/timeset"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/applications"
	"github.com/keepmq/keepmq/internal/iam/devices"
	"github.com/keepmq/keepmq/internal/iam/members"
	"github.com/keepmq/keepmq/internal/iam/people"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/notify/alert"
	"github.com/keepmq/keepmq/internal/storage/audit"
	"github.com/keepmq/keepmq/internal/storage/keyring"
	"github.com/keepmq/keepmq/internal/storage/resource"
	"github.com/keepmq/keepmq/internal/storage/store"
	"github.com/keepmq/keepmq/internal/storage/store/dbtest"
)

func TestMain(m *testing.M) { os.Exit(dbtest.Main(m)) }

// A change is what the audit log records.
type change struct {
	org            auth.OrgID
	actor          string // as Name writes it
	action, target string
	detail         map[string]any
}

// follow records changes in a real audit log, and returns the lineage of application:stolen in plant1.
func follow(t *testing.T, changes []change) *Lineage {
	t.Helper()
	ctx, dir := t.Context(), t.TempDir()
	db := dbtest.Open(t, dir)
	ring, err := keyring.Open(ctx, dir, db)
	require.OK(t, err)
	log, err := audit.Open(ctx, db, ring)
	require.OK(t, err)
	require.OK(t, db.Update(store.ForAll(ctx), func(tx *store.Tx) error {
		for _, c := range changes {
			who, _ := Principal(c.org, c.actor)
			actor := iam.Actor{Principal: who, Address: "192.0.2.66:4711"}
			if err := actor.Record(ctx, tx, c.org, c.action, c.target, c.detail); err != nil {
				return err
			}
		}
		return nil
	}))
	during := timeset.Period{From: time.Now().Add(-time.Hour), Until: time.Now().Add(time.Hour)}
	declared := slices.Concat(alert.Resources, applications.Resources, devices.Resources, members.Resources, people.Resources)
	all, err := (&Service{Audit: log, Opens: resource.ActionKinds(declared)}).Follow(ctx, "plant1", "application:stolen", during)
	require.OK(t, err)
	return all[0]
}

func TestLineageFollowsWhatWasMadeWithACredential(t *testing.T) {
	l := follow(t, []change{
		{"plant1", "application:spare", "device.create", "pump:before", nil}, // before the thief had this key
		{"plant1", "application:stolen", "application.rotate", "spare", nil},
		{"plant1", "application:spare", "invitation.create", "theirs", nil},
		{"plant1", "application:honest", "invitation.create", "ours", nil},
		{"plant1", "person:eve", "member.join", "eve", map[string]any{"invitation": "theirs"}},
		{"plant1", "person:ann", "member.join", "ann", map[string]any{"invitation": "ours"}},
		{"plant1", "person:eve", "webhook.create", "leak", nil},
		{"plant1", "person:eve", "device.delete", "pump:old", nil}, // opens nothing
		{"plant2", "application:stolen", "device.create", "pump:elsewhere", nil},
	})
	var got []string
	for _, x := range l.Credentials[1:] {
		got = append(got, x.MadeBy+" > "+x.Credential)
	}
	want := []string{
		"application:stolen > application:spare",
		"application:spare > invitation:theirs",
		"invitation:theirs > person:eve",
		"person:eve > webhook:leak",
	}
	if !slices.Equal(got, want) || l.Derived != 4 {
		t.Errorf("got %d: %q, want %q", l.Derived, got, want)
	}
	did := l.result().Credentials[0].Did
	if len(did) != 1 || did[0].What != "application.rotate" || did[0].Count != 1 || did[0].Address != "192.0.2.66" {
		t.Errorf("the stolen key did %+v", did)
	}
}

// Containment needs every credential. Only the answer is cut, and it says so.
func TestLargeLineageSaysWhatItLeavesOutInBulk(t *testing.T) {
	testtier.Mark(t, testtier.NoRace)
	const made = maxDetailed + 200
	var changes []change
	for i := range made {
		changes = append(changes, change{"plant1", "application:stolen", "device.create", fmt.Sprint("pump:", i), nil})
	}
	l := follow(t, changes)
	if len(l.Credentials) != made+1 {
		t.Errorf("the lineage has %d credentials, want %d", len(l.Credentials), made+1)
	}
	answer := l.result()
	if len(answer.Credentials) != maxDetailed || answer.Derived != made || answer.Changes != made {
		t.Errorf("the answer lists %d of %d credentials, with %d changes", len(answer.Credentials), answer.Derived, answer.Changes)
	}
	for _, want := range []string{"first 1000 credentials", "leaves out 200 records"} {
		if !strings.Contains(fmt.Sprint(answer.Gaps), want) {
			t.Errorf("the gaps %q do not say %q", answer.Gaps, want)
		}
	}
	last := fmt.Sprint("pump:", made-1)
	if moments := answer.Timeline; len(moments) != maxTimeline || moments[0].Text != "pump:0" || moments[maxTimeline-1].Text != last {
		t.Errorf("the timeline has %d moments from %v to %v", len(moments), moments[0], moments[len(moments)-1])
	}
}
