package console_test

import (
	"bufio"
	"context"
	"encoding/json"
	"net/http"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/iam/people"
	"github.com/keepmq/keepmq/internal/iam/records"
)

func TestOverviewNumbers(t *testing.T) {
	f := start(t)
	f.signIn(t)
	org := string(f.first.Org.ID)
	_, err := f.registry.Limits.SetOrgLimits(t.Context(), f.admin, f.first.Org.ID, map[string]any{"org.connections": 1000})
	must(t, err)
	f.do(t, "GET", "/stats").is(t, http.StatusOK).says(t, `<dd data-now="connections">4,321</dd>`)
	f.do(t, "GET", "/").is(t, http.StatusOK).says(t, "12 of 1,000").says(t, "Choose a password")
	var past struct {
		Seconds           float64
		Time, Connections []int64
	}
	a := f.do(t, "GET", "/numbers?over=day&org="+org).is(t, http.StatusOK)
	must(t, json.Unmarshal([]byte(a.body), &past))
	// The present part is there when a minute of it is over.
	if n := len(past.Time); past.Seconds != 900 || n < 95 || n > 96 || len(past.Connections) != n || past.Time[n-1]-past.Time[0] != int64(n-1)*900 {
		t.Errorf("a day: %+v", past)
	}
	f.do(t, "GET", "/numbers?over=year&org="+org).is(t, http.StatusBadRequest)
	f.do(t, "GET", "/numbers?over=day&org=zzzzzz").is(t, http.StatusNotFound)
}

// The stream of numbers ends when its reader is signed out.
func TestLiveNumbers(t *testing.T) {
	f := start(t)
	f.signIn(t)
	req, err := http.NewRequest("GET", f.url+"/numbers/live?org="+string(f.first.Org.ID), nil)
	must(t, err)
	res, err := f.client.Do(req)
	must(t, err)
	defer res.Body.Close()
	lines := bufio.NewScanner(res.Body)
	next := func(begins string) string {
		t.Helper()
		for lines.Scan() {
			if rest, ok := strings.CutPrefix(lines.Text(), begins); ok {
				return rest
			}
		}
		t.Fatalf("the stream ended without %q: %v", begins, lines.Err())
		return ""
	}
	if got := next("data: "); !strings.Contains(got, `"connections":4321`) {
		t.Errorf("got %s", got)
	}
	f.do(t, "POST", "/sign-out").is(t, http.StatusSeeOther)
	next("event: bye")
	if got := next("data: "); got != `"signed-out"` {
		t.Errorf("it ends with %s", got)
	}
	if lines.Scan() && lines.Text() != "" {
		t.Errorf("more came: %s", lines.Text())
	}
}

// Whoever may see a part of the devices sees no numbers of all.
func TestNumbersOfAGroupOnly(t *testing.T) {
	f := start(t)
	f.signIn(t)
	ctx, org := context.Background(), f.first.Org.ID
	_, err := f.registry.Devices.CreateGroup(ctx, f.admin, records.Group{Org: org, ID: "hall"})
	must(t, err)
	_, code, err := f.registry.People.Invite(ctx, f.admin, people.Invitation{Org: org, Email: "ann@example.com", Role: "manager", Limited: true, Groups: []string{"hall"}}, 0)
	must(t, err)
	f.do(t, "POST", "/sign-out").is(t, http.StatusSeeOther)
	f.post(t, "/join/"+code.Reveal(), map[string][]string{"new": {"yes"}, "name": {"Ann"}}).is(t, http.StatusSeeOther)
	if a := f.do(t, "GET", "/?org="+string(org)).is(t, http.StatusOK); strings.Contains(a.body, "4,321") {
		t.Error("the overview shows them")
	}
	for _, path := range []string{"/numbers?over=day&org=", "/numbers/live?org="} {
		f.do(t, "GET", path+string(org)).is(t, http.StatusForbidden)
	}
}
