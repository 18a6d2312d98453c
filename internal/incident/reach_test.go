package incident

import (
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/credentials"
	"github.com/keepmq/keepmq/internal/iam/people"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/incident/accesslog"
	"github.com/keepmq/keepmq/internal/incident/exposure"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// Keys create and rotate other keys at random, and connect. Reach must find exactly what a
// plain search through the test's own diary finds.
func TestDeedsMatchBruteForce(t *testing.T) {
	t.Parallel()
	for seed := range *seeds {
		w, r := start(t), rand.New(rand.NewPCG(seed, 2))
		type deed struct {
			first, last int // steps
			who, made   string
			event       accesslog.Event
		}
		var diary, open []*deed
		var times []time.Time
		keys := []login{require.Value(w.key(w.admin, "manager")), require.Value(w.key(w.admin, "manager"))}
		note := func(e accesslog.Event, kind accesslog.Kind) {
			e.Kind = kind
			w.Reach.Activity.Note(e)
		}
		for step := range 80 {
			require.OK(t, w.Reach.Activity.Write(w.ctx))
			w.sql(`SELECT ''`) // takes over a microsecond, so no two steps share a time
			times = append(times, w.Now())
			by, other := pick(r, keys...), pick(r, keys...)
			d := &deed{first: step, last: step, who: exposure.Name(by.who)}
			var err error
			switch n := r.IntN(5); {
			case n == 0:
				if other, err = w.key(by.actor(), "manager"); err == nil {
					keys, d.made = append(keys, other), exposure.Name(other.who)
				}
			case n == 1:
				_, err = w.r.Credentials.RotateToken(w.ctx, by.actor(), other.who, credentials.Rotation{})
				d.made = exposure.Name(other.who)
			case n == 2 && len(open) > 0:
				note(open[0].event, accesslog.Disconnect)
				open[0].last, open = step, open[1:]
				continue
			default:
				d.last, d.event = math.MaxInt, accesslog.Event{Who: by.who, Since: w.Now().UnixMicro(), What: fmt.Sprint("t", step)}
				note(d.event, accesslog.Connect)
				note(d.event, accesslog.Publish)
				open = append(open, d)
			}
			if err == nil {
				diary = append(diary, d)
			}
		}
		for _, k := range keys {
			since := r.IntN(len(times))
			exposed := map[string]int{exposure.Name(k.who): since}
			for range diary { // until nothing changes, in no useful order
				for _, d := range slices.Backward(diary) {
					if from, is := exposed[d.who]; is && d.made != "" && d.first >= from {
						if old, known := exposed[d.made]; !known || d.first < old {
							exposed[d.made] = d.first
						}
					}
				}
			}
			want, got := map[string]int64{}, map[string]int64{}
			for name, from := range exposed {
				want[name] = 0
				for _, d := range diary {
					if d.who == name && d.last >= from {
						want[name+d.event.What]++
					}
				}
			}
			for _, x := range require.Value(w.Reach.Explain(w.ctx, w.admin, w.org, k.who.ID, times[since], time.Time{})).Orgs[0].Credentials {
				got[x.Credential] = 0
				for _, d := range x.Did {
					got[x.Credential] += d.Count
					if d.Action == "publish" {
						got[x.Credential+d.What]++
					}
				}
			}
			if !maps.Equal(got, want) {
				t.Fatalf("seed %d:\ngot  %v\nwant %v", seed, got, want)
			}
		}
	}
}

func TestOwnersSeeOnlyTheirOwn(t *testing.T) {
	t.Parallel()
	w, none := start(t), time.Time{}
	ctx := w.ctx
	theirs := require.Value(w.r.Orgs.CreateOrg(ctx, root, records.Org{Profile: "plain"})).ID
	unrelated := require.Value(w.r.Orgs.CreateOrg(ctx, root, records.Org{})).ID
	stranger, owner, both := w.invite(root, theirs, "owner"), w.invite(w.admin, w.org, "owner"), w.invite(w.admin, w.org, "manager")
	_, code, err := w.r.People.Invite(ctx, stranger, people.Invitation{Org: theirs, Email: "both@example.com", Role: "manager"}, 0)
	require.OK(t, err)
	require.Value(w.r.People.Accept(ctx, both, code))
	require.Value(w.device(both, "sensor", "our-secret"))
	_, _, err = w.r.Users.CreateUser(ctx, both, records.User{Org: theirs, Name: "their-secret"})
	require.OK(t, err)
	person := both.Principal.ID
	sees := func(v any, shown string, hidden ...string) {
		t.Helper()
		text := string(require.Value(json.Marshal(v)))
		if !strings.Contains(text, shown) || slices.ContainsFunc(hidden, func(s string) bool { return strings.Contains(text, s) }) {
			t.Errorf("want %q and none of %q in %s", shown, hidden, text)
		}
	}
	sees(require.Value(w.Reach.Explain(ctx, owner, w.org, person, none, none)), "our-secret", "their-secret", string(theirs))
	sees(require.Value(w.Reach.Explain(ctx, stranger, theirs, person, none, none)), "their-secret", "our-secret", string(w.org))
	across := require.Value(w.Reach.Explain(ctx, w.admin, "", person, none, none))
	sees(across, `"withheld":true,"derived":1`, "their-secret")
	sees(across, "our-secret")
	w.refused(errs.Denied, second(w.Reach.Explain(ctx, owner, "", person, none, none)))
	w.refused(errs.Denied, second(w.Reach.Explain(ctx, w.admin, theirs, person, none, none)))
	w.refused(errs.NotFound, second(w.Reach.Explain(ctx, owner, w.org, stranger.Principal.ID, none, none)))

	x := require.Value(w.Open(ctx, owner, w.org, NewIncident{Title: "Ours", Credential: person}))
	wide := require.Value(w.Open(ctx, w.admin, "", NewIncident{Title: "Everywhere", Credential: person}))
	for _, c := range []struct {
		a    iam.Actor
		org  auth.OrgID
		id   string
		code errs.Code
	}{
		{stranger, w.org, x.ID, errs.NotFound}, {stranger, theirs, x.ID, errs.NotFound}, {w.admin, "", x.ID, errs.NotFound},
		{owner, "", wide.ID, errs.Denied}, {owner, w.org, wide.ID, errs.NotFound}, {w.invite(w.admin, w.org, "member"), w.org, x.ID, errs.Denied},
	} {
		for _, err := range append(w.tryChanges(c.a, c.org, c.id), second(w.Show(ctx, c.a, c.org, c.id)), w.Report(ctx, c.a, c.org, c.id, nil)) {
			w.refused(c.code, err)
		}
	}
	for _, a := range []iam.Actor{w.invite(w.admin, w.org, "auditor"), both} {
		for _, err := range w.tryChanges(a, w.org, x.ID) {
			w.refused(errs.Denied, err)
		}
	}

	sees(require.Value(w.Contain(ctx, w.admin, "", wide.ID, Measures{})), "owners of org:"+string(theirs), "their-secret", Failed)
	sees(require.Value(w.Show(ctx, w.admin, "", wide.ID)), string(theirs), "their-secret")
	sees(require.Value(w.Alerts.Alerts(ctx, stranger, theirs, "", "", 9)), "Everywhere", string(w.org))
	sees(require.Value(w.Alerts.Alerts(ctx, root, unrelated, "", "", 9)), "", "Everywhere")
	w.refused(errs.NotFound, w.r.Access.May(ctx, both, theirs, rbac.OrgRead, rbac.SomeDevices))

	require.OK(t, w.r.Orgs.DeleteOrg(ctx, root, w.org))
	sees(w.sql(`SELECT org FROM incident_entry UNION SELECT org FROM rights_fact`), string(theirs), string(w.org))
}

func (w *world) tryChanges(a iam.Actor, org auth.OrgID, id string) []error {
	return []error{second(w.Contain(w.ctx, a, org, id, Measures{})), second(w.Undo(w.ctx, a, org, id, 0)), second(w.Update(w.ctx, a, org, id, "x")),
		second(w.Set(w.ctx, a, org, id, "", "", time.Time{})), second(w.Close(w.ctx, a, org, id, "")), second(w.Note(w.ctx, a, org, id, "x"))}
}

// busy gives a new key n changes and n events of activity. The changes go straight into the
// index that reach reads, because appending a million records takes minutes.
func (w *world) busy(n int) login {
	k := require.Value(w.key(w.admin, "manager"))
	w.sql(`INSERT INTO audit_search (org, seq, at, actor, noun, action, target, address, request)
		WITH RECURSIVE c(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM c WHERE i < $4)
		SELECT $1, 1000 + i, CAST($3 AS BIGINT) + i / 3, $2, 'device', 'device.describe', 'sensor:' || i, '192.0.2.66', '' FROM c`,
		w.org, k.who.String(), w.Now().Add(-time.Hour).UnixMicro(), n)
	for i, since := 0, w.Now().Add(-time.Hour).UnixMicro(); i < n; i++ {
		kind := []accesslog.Kind{accesslog.Connect, accesslog.Subscribe, accesslog.Publish, accesslog.Disconnect}[i%4]
		w.Reach.Activity.Note(accesslog.Event{
			Kind:    kind,
			Who:     k.who,
			Since:   since + int64(i/4),
			Client:  k.client,
			Address: "192.0.2.66",
			What:    fmt.Sprint("t/", i%1000),
		})
		if i%50_000 == 0 {
			require.OK(w.t, w.Reach.Activity.Write(w.ctx))
		}
	}
	return k
}

func (w *world) checkBusy(k login, n int64) {
	o := require.Value(w.Reach.Explain(w.ctx, w.admin, w.org, k.who.ID, time.Time{}, time.Time{})).Orgs[0]
	if o.Changes != n || o.Connections != n/4 || len(o.Gaps) != 1 || o.Timeline[len(o.Timeline)-1].Kind != "application.create" {
		w.t.Fatal(o.Summary(), o.Gaps)
	}
}

func TestLongHistory(t *testing.T) {
	t.Parallel()
	w := start(t)
	w.checkBusy(w.busy(6000), 6000)
}

func BenchmarkReach(b *testing.B) {
	w := start(b)
	k := w.busy(1e6)
	for b.Loop() {
		w.checkBusy(k, 1e6)
	}
}
