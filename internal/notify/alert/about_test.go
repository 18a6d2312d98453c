package alert

import (
	"os"
	"regexp"
	"testing"
)

// Whatever is noticed is explained: a rule that is raised somewhere is in the table.
func TestEveryRuleIsExplained(t *testing.T) {
	raised := regexp.MustCompile(`Rule(?::|(?:[A-Z]\w+)? +=) "([a-z._]+)"|: +\{"([a-z]+\.[a-z]+)", \d|"(route\.[a-z]+|automation\.(?:failed|missed|stopped))"`)
	seen := map[string]bool{}
	for _, file := range []string{"failure.go", "../../incident/updates.go", "rule.go", "certificates.go", "storage.go", "alarm.go", "hourly_limit.go", "../../ota/artifact/state.go", "../../ota/artifact/root_status.go", "../../ota/rollout/advance.go", "../../operations/backup/alerts.go", "../../edge/hub/alerts.go", "../../telemetry/history/notices.go", "../../operations/queueadmin/warn.go",
		"../../operations/backup/held.go", "expiry.go", "../../automation/alarms.go", "../../automation/run.go", "sign_in_providers.go",
		"../../web/api/leavers.go", "clones.go", "drops.go", "memberships.go", "trouble.go", "../../services/build.go", "../../services/limits.go", "../../services/open_users.go",
		"../../server/node/cluster_alert.go",
		"../../integration/route/delivery/alerts.go", "../../operations/keys/watch.go", "../../telemetry/history/recorder.go",
		"../../telemetry/history/room.go", "../../iam/access/owner_alerts.go", "../../telemetry/alarm/group.go",
		"../../integration/route/delivery/stop.go", "../../integration/route/delivery/commits.go"} {
		b, err := os.ReadFile(file)
		must(t, err)
		for _, m := range raised.FindAllStringSubmatch(string(b), -1) {
			seen[m[1]+m[2]+m[3]] = true
		}
	}
	if len(seen) != len(rules) {
		t.Errorf("%d rules are raised, %d are explained", len(seen), len(rules))
	}
	for rule := range seen {
		if a := AboutRule(rule); a.Advice == "" || ranks[a.Severity] == 0 {
			t.Errorf("%s is not explained", rule)
		}
	}
	if a := AboutRule("new.rule"); a.Words != "new.rule" || a.Severity != Medium {
		t.Errorf("a rule that is not known: %+v", a)
	}
}
