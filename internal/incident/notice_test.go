package incident

import (
	"bytes"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
)

func (w *world) refuses(err error, reason string) {
	w.t.Helper()
	if err == nil || !strings.Contains(errs.Message(err), reason) {
		w.t.Errorf("%v, want a refusal with %q", err, reason)
	}
}

func (w *world) counts(want int, from string) {
	w.t.Helper()
	if got := w.sql(`SELECT COUNT(*) FROM ` + from)[0]; got != fmt.Sprint(want) {
		w.t.Errorf("%s: %s, want %d", from, got, want)
	}
}

func TestNotices(t *testing.T) {
	t.Parallel()
	w := start(t)
	require.Value(w.r.Orgs.CreateOrg(w.ctx, w.admin, records.Org{Name: "Second"}))
	owner := w.invite(w.admin, w.org, rbac.Owner)
	w.sql(`UPDATE person SET confirmed = TRUE, email = 'admin@example.com' WHERE id = $1`, w.admin.Principal.ID)
	soon := time.Now().Add(time.Hour)

	n := require.Value(w.CreateNotice(w.ctx, w.admin, "Maintenance\r\nat 22:00", soon, true))
	w.counts(1, `letter WHERE kind = 'server notice'`) // although its recipient owns two organisations
	seen := require.Value(w.Notices(w.ctx, owner))
	if n.Mailed != 1 || n.Unmailed != 1 || len(seen) != 1 || seen[0].Text != "Maintenance\nat 22:00" || seen[0].Mailed != 0 {
		t.Errorf("created %+v, and an owner sees %+v", n, seen)
	}
	w.refuses(second(w.CreateNotice(w.ctx, owner, "Mine", soon, false)), "administrator")
	w.refuses(w.DeleteNotice(w.ctx, owner, n.ID), "administrator")
	w.refuses(second(w.CreateNotice(w.ctx, w.admin, "Past", time.Now().Add(-time.Minute), false)), "in the future")
	w.refuses(second(w.CreateNotice(w.ctx, w.admin, "\x1b[2J", soon, false)), "plain text")
	require.OK(t, w.DeleteNotice(w.ctx, w.admin, n.ID))
	w.refuses(w.DeleteNotice(w.ctx, w.admin, n.ID), "not found")

	for range maxNotices {
		require.Value(w.CreateNotice(w.ctx, w.admin, "Again", soon, false))
	}
	w.refuses(second(w.CreateNotice(w.ctx, w.admin, "One more", soon, false)), "at most 5")
	w.ahead = time.Hour
	if left := require.Value(w.Notices(w.ctx, owner)); len(left) != 0 {
		t.Errorf("after their end: %+v", left)
	}
	require.Value(w.CreateNotice(w.ctx, w.admin, "Later", soon.Add(time.Hour), false))
}

func TestOutageAndExploit(t *testing.T) {
	t.Parallel()
	w := start(t)
	require.Value(w.r.Orgs.CreateOrg(w.ctx, w.admin, records.Org{Name: "Second"}))
	for reason, in := range map[string]NewIncident{
		"credential is needed": {Title: "x"},
		"kind must be":         {Title: "x", Kind: "fire"},
		"severity must be":     {Title: "x", Kind: KindOutage, Severity: "bad"},
	} {
		w.refuses(second(w.Open(w.ctx, w.admin, w.org, in)), reason)
	}
	exploit := require.Value(w.Open(w.ctx, w.admin, "", NewIncident{Title: "A false alarm", Kind: KindExploit}))
	x := require.Value(w.Open(w.ctx, w.admin, "", NewIncident{Title: "Down", Kind: KindOutage, Severity: "low"}))
	require.Value(w.Close(w.ctx, w.admin, "", exploit.ID, ""))
	w.counts(0, `alert WHERE rule = 'incident.update'`)

	w.refuses(second(w.Contain(w.ctx, w.admin, "", x.ID, Measures{})), "names no credential")
	require.Value(w.Set(w.ctx, w.admin, "", x.ID, "", "critical", time.Time{}))
	require.Value(w.Update(w.ctx, w.admin, "", x.ID, "The disk is being replaced"))
	w.counts(2, `alert WHERE summary LIKE 'Down (outage, severity critical)%'`)
	require.Value(w.Close(w.ctx, w.admin, "", x.ID, ""))
	var report bytes.Buffer
	require.OK(t, w.Report(w.ctx, w.admin, "", x.ID, &report))
	if questions := require.Value(w.Show(w.ctx, w.admin, "", x.ID)).Retrospective().Questions; !strings.HasPrefix(questions[0], "What failed") {
		t.Errorf("the retrospective asks %q", questions)
	}
}
