package automation

import (
	"slices"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// summaries returns the subjects and the summaries of a rule's alerts, sorted.
func (w *world) summaries(rule string) (all []string) {
	for _, a := range require.Value(w.cfg.Alerts.Alerts(w.ctx(), w.owner, w.org, "", "", 100)) {
		if a.Rule == rule {
			all = append(all, a.Subject+": "+a.Summary)
		}
	}
	slices.Sort(all)
	return all
}

func TestOnlyAPersonIsResponsible(t *testing.T) {
	t.Parallel()
	for kind, want := range map[auth.Kind]string{auth.Person: "id", auth.Application: ""} {
		x := record{owner: iam.Actor{Principal: auth.Principal{Kind: kind, ID: "id"}}.Stored()}
		if got := x.alert("automation.failed", "", "").Responsible; got != want {
			t.Errorf("%v: got %q, want %q", kind, got, want)
		}
	}
}

func TestOwnersShareNoAlert(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.at("01-01 17:00")
	for name, a := range map[string]iam.Actor{"ann": w.member("ann", "member", "acme"), "max": w.member("max", "member")} {
		d := fan()
		d.Name = "fan-" + name
		w.create(a, d)
		w.create(a, lights("on-"+name, "18:00"))
	}
	w.at("01-01 19:00")
	w.matches(w.summaries("automation.missed"), `.person:ann: [^"]*"on-ann"[^"]* person:max: [^"]*"on-max"[^"]*`)
	require.OK(t, w.cfg.Alarms.Delete(w.ctx(), w.owner, w.org, "Warm"))
	w.matches(w.summaries("automation.stopped"), `.rule:Warm of person:ann: [^:]*: fan-ann. rule:Warm of person:max: [^:]*: fan-max..`)

	w.group("empty")
	d := lights("on-max", "18:00")
	d.Group = "empty"
	for _, a := range []iam.Actor{{Principal: auth.Principal{Kind: auth.Person, ID: "max"}}, w.member("eve", "member")} {
		require.Value(w.Replace(w.ctx(), a, w.org, d.Name, d))
		w.runNow(d.Name)
	}
	w.matches(w.summaries("automation.failed"), `.automation:on-max of person:eve: .* automation:on-max: .*`)
}
