package api_test

import (
	"bufio"
	"encoding/json"
	"net/http"
	"testing"

	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/operations/packettrace"
	"github.com/keepmq/keepmq/internal/web/api"
)

// A trace is read as it grows, to its end; whoever may not read it any more is cut off.
func TestTraceStream(t *testing.T) {
	f := start(t)
	org := f.first.Org.ID
	path := "/api/v1/orgs/" + string(org) + "/traces"
	var tr api.Trace
	f.ask(t, f.admin, "POST", path, map[string]any{"client": "c1", "minutes": 1}).is(t, 201).into(t, &tr)
	f.ask(t, anonymous, "GET", path+"/"+tr.ID+"/events", nil).is(t, 401)
	f.ask(t, f.admin, "POST", path, map[string]any{"minutes": 1}).is(t, 422)
	var app struct{ Key, Token string }
	f.ask(t, f.admin, "POST", "/api/v1/orgs/"+string(org)+"/apps", map[string]any{"role": "manager"}).is(t, 201).into(t, &app)

	read := func(who caller) *json.Decoder {
		r, err := http.NewRequestWithContext(t.Context(), "GET", f.url+path+"/"+tr.ID+"/events", nil)
		must(t, err)
		who(r)
		res, err := f.client.Do(r)
		must(t, err)
		t.Cleanup(func() { res.Body.Close() })
		if res.StatusCode != 200 || res.Header.Get("Content-Type") != "application/x-ndjson" {
			t.Fatalf("%d %v", res.StatusCode, res.Header)
		}
		return json.NewDecoder(bufio.NewReader(res.Body))
	}
	whole, cut := read(f.admin), read(application(app.Key, app.Token))
	watch := <-f.watched
	see := func(reason string) {
		watch.Saw(&packettrace.Sight{Connection: 1, Who: auth.Principal{Org: org, Kind: auth.User, ID: "u"}, Client: "c1", On: "connect", Reason: reason})
	}
	next := func(d *json.Decoder, want string) {
		t.Helper()
		var e api.TraceEvent
		if err := d.Decode(&e); err != nil || e.Reason != want || e.Who != "user:"+string(org)+":u" || e.Kind != "decided" {
			t.Errorf("%+v, %v", e, err)
		}
	}
	see("one")
	next(whole, "one")
	next(cut, "one")

	f.ask(t, f.admin, "DELETE", "/api/v1/orgs/"+string(org)+"/apps/"+app.Key, nil).is(t, 204)
	if err := cut.Decode(new(any)); err == nil || err.Error() == "EOF" {
		t.Errorf("who may not read any more got a whole answer: %v", err)
	}
	see("two")
	next(whole, "two")
	f.ask(t, f.admin, "DELETE", path+"/"+tr.ID, nil).is(t, 204)
	if err := whole.Decode(new(any)); err == nil || err.Error() != "EOF" {
		t.Errorf("at its end: %v", err)
	}
}
