package node

import (
	"context"
	"net/http"
	"strings"

	"github.com/keepmq/keepmq/internal/base/sleep"
	"github.com/keepmq/keepmq/internal/cluster"
	"github.com/keepmq/keepmq/internal/storage/audit"
)

// A newerChange is a kind of change that a node older than some release would handle incorrectly.
// Add a feature to newerChanges if other nodes than the leader of control must understand it.
type newerChange struct {
	what    string // as the subject of a sentence
	needs   cluster.Release
	actions string                           // of the audit log, separated by spaces
	applies func(detail map[string]any) bool // nil: to all changes with those actions
}

var newerChanges = []newerChange{
	{"a new organisation", cluster.Format18, "org.create", nil},
	{"a formula", cluster.Format18, "type.channels", func(d map[string]any) bool { return d["formulas"] != nil }},
	{"a decoder", cluster.Format18, "type.decoder", func(d map[string]any) bool { return d["deleted"] == nil }},
	{"an automation", cluster.Format18, "automation.create automation.update", nil},
	{"a login service", cluster.Format18, "login-service.create login-service.update", nil},
	{"a bridge with MQTT 3.1.1", cluster.Format18, "bridge.create bridge.update", func(d map[string]any) bool { return d["mqtt_version"] != "5" }},
	{"the queue policy of one client", cluster.Format18, "application.limits bridge.limits user.limits", nil},
	{"the limit client.session_expiry", cluster.Format18, limitActions, changesLimit("client.session_expiry")},
	{"the limit org.routes", cluster.Format18, limitActions, changesLimit("org.routes")},
	{"the limit org.history_channels", cluster.Format17, limitActions, changesLimit("org.history_channels")},
	{"a route", cluster.Format17, "route.create route.update", nil},
}

const limitActions = "org.limits kind.limits type.limits"

// changesLimit returns a newerChange.applies for the changes that set a limit to another value.
func changesLimit(name string) func(map[string]any) bool {
	valueIn := func(limits any) any {
		all, _ := limits.(map[string]any)
		return all[name]
	}
	return func(detail map[string]any) bool {
		for key, after := range detail { // a preset has a pair for each kind of client
			kind, isLimits := strings.CutPrefix(key, "limits")
			if isLimits && valueIn(after) != nil && valueIn(after) != valueIn(detail["before"+kind]) {
				return true
			}
		}
		return false
	}
}

// checkNewerChange calls check if e is a change that only newer nodes can handle.
func checkNewerChange(e audit.Event, check func(cluster.Release, string) error) error {
	for _, c := range newerChanges {
		if !strings.Contains(" "+c.actions+" ", " "+e.Action+" ") || c.applies != nil && !c.applies(e.Detail) {
			continue
		}
		if err := check(c.needs, c.what); err != nil {
			return err
		}
	}
	return nil
}

// refuseAheadOfUpgrade refuses a request's change if an older node of the cluster would handle it incorrectly.
// Every change passes through the audit log, whether it comes from the API, the console, a file or an import.
func (t *controlTerm) refuseAheadOfUpgrade(next http.Handler) http.Handler {
	gate := func(e audit.Event) error { return checkNewerChange(e, t.member.cluster.CheckUpgraded) }
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		next.ServeHTTP(w, r.WithContext(audit.WithGate(r.Context(), gate)))
	})
}

// noteUpgrade records that all nodes are upgraded, once they are. From then on, a node that is down blocks no change.
func (t *controlTerm) noteUpgrade(ctx context.Context) {
	for sleep.For(ctx, checkEvery) {
		upgraded, err := t.member.cluster.RequireHomes()
		if upgraded && err == nil {
			return
		}
	}
}
