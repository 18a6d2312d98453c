package console_test

import (
	"context"
	"net/http"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/quota"
)

func TestLimitsPage(t *testing.T) {
	f := start(t)
	path := "/limits?org=" + string(f.first.Org.ID)
	f.do(t, "GET", path).is(t, http.StatusUnauthorized)
	f.signIn(t)
	a := f.do(t, "GET", path).is(t, 200).says(t, "None since").says(t, "org.connections").says(t, ">1,000,000<").says(t, ">64 MiB/s<")
	checkPage(t, path, a.body)
	ctx := context.Background()
	_, err := f.registry.Limits.SetOrgLimits(ctx, f.admin, f.first.Org.ID, map[string]any{"org.connections": 77})
	must(t, err)
	_, err = f.registry.Orgs.CreateOrg(ctx, f.admin, records.Org{ID: "second"})
	must(t, err)
	f.events.Add(quota.Event{Org: string(f.first.Org.ID), Principal: "device:x", Client: "<script>alert(1)</script>", Limit: quota.ClientQueue, Value: 9, Outcome: quota.Dropped, Count: 4321})
	a = f.do(t, "GET", path).is(t, 200).says(t, `<td class="number">12</td><td class="number">77 <span class="dim">set</span>`).
		says(t, "4,321").says(t, "dropped").says(t, "&lt;script&gt;alert(1)")
	checkPage(t, path, a.body)
	if a := f.do(t, "GET", "/limits?org=second").is(t, 200); strings.Contains(a.body, "4,321") {
		t.Error("another organisation's events are shown")
	}
	f.do(t, "GET", "/limits").is(t, 200).says(t, f.first.Org.Name) // of whom no organisation is named, their own is meant
	f.do(t, "GET", "/limits?org=zzzzzz").is(t, 404)
	f.do(t, "GET", "/?org="+string(f.first.Org.ID)).is(t, 200).says(t, `href="/limits?org=`+string(f.first.Org.ID))
}
