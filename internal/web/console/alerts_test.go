package console_test

import (
	"context"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/notify/alert"
)

func TestAlerts(t *testing.T) {
	f := start(t)
	org := string(f.first.Org.ID)
	f.do(t, "GET", "/alerts").is(t, http.StatusUnauthorized)
	f.signIn(t)
	ann := f.joined(t, "Ann", "auditor")
	a := f.do(t, "GET", "/alerts?org="+org).is(t, 200).says(t, "No open alerts")
	checkPage(t, "/alerts", a.body)
	ctx := context.Background()
	must(t, f.alerts.Raise(ctx, alert.Alert{Org: f.first.Org.ID, Rule: "client.takeover", Subject: "device:<b>x</b>", Summary: "They fight."}))
	must(t, f.alerts.Raise(ctx, alert.Alert{Org: f.first.Org.ID, Rule: "signin.network", Subject: "person:" + ann, Summary: "From elsewhere."}))
	a = f.do(t, "GET", "/alerts?org="+org).is(t, 200).says(t, "Two clients share a client id").says(t, "high severity").says(t, "device &lt;b&gt;x").says(t, "<strong>Ann</strong>")
	checkPage(t, "/alerts", a.body)
	f.do(t, "GET", "/?org="+org).is(t, 200).says(t, "Two clients share a client id")
	id := regexp.MustCompile(`name="id" value="([0-9a-f-]{36})"`).FindStringSubmatch(a.body)
	if id == nil {
		t.Fatalf("nothing can be done: %s", a.body)
	}
	set := func(id, state string) answer {
		return f.post(t, "/alerts", url.Values{"org": {org}, "id": {id}, "state": {state}, "show": {"open"}})
	}
	set(id[1], "gone").is(t, 422).says(t, "State must be")
	set("x", "resolved").is(t, 422).says(t, "not found")
	set(id[1], "acknowledged").is(t, http.StatusSeeOther)
	f.do(t, "GET", "/alerts?show=acknowledged&org="+org).is(t, 200).says(t, id[1])
	set(id[1], "resolved").is(t, http.StatusSeeOther)
	if a := f.do(t, "GET", "/alerts?org="+org).is(t, 200); strings.Contains(a.body, id[1]) {
		t.Error("what is dealt with is open")
	}
	f.do(t, "GET", "/alerts?show=resolved&org="+org).is(t, 200).says(t, "Reopen")
}
