package api_test

import (
	"net/http"
	"strings"
	"sync"
	"testing"
)

// once has who make a request with an idempotency key.
func once(who caller, key string) caller {
	return func(r *http.Request) {
		who(r)
		r.Header.Add("Idempotency-Key", key)
	}
}

// A request that comes again is not carried out again, and has the same answer, with
// the token that is shown once.
func TestIdempotencyKey(t *testing.T) {
	f := start(t)
	org := "/api/v1/orgs/" + string(f.first.Org.ID)
	in := map[string]any{"name": "first", "role": "manager"}
	first := f.ask(t, once(f.admin, "k1"), "POST", org+"/apps", in).is(t, 201)
	again := f.ask(t, once(f.admin, `"k1"`), "POST", org+"/apps", in).is(t, 201) // as RFC 9651 has strings
	if string(again.body) != string(first.body) || again.header.Get("Location") != first.header.Get("Location") || first.header.Get("Location") == "" ||
		again.header.Get("Content-Type") != first.header.Get("Content-Type") || again.header.Get("Idempotent-Replayed") != "true" || first.header.Get("Idempotent-Replayed") != "" {
		t.Errorf("the second answer is another:\n%s %v\n%s %v", first.body, first.header, again.body, again.header)
	}
	var key struct{ Key, Token string }
	first.into(t, &key)
	apps := func() int {
		t.Helper()
		var all struct{ Items []struct{ Key string } }
		f.ask(t, f.admin, "GET", org+"/apps", nil).is(t, 200).into(t, &all)
		return len(all.Items)
	}
	before := apps()
	if a := f.ask(t, once(f.admin, "k1"), "POST", org+"/apps", map[string]any{"name": "second", "role": "manager"}).is(t, 422); !strings.Contains(string(a.body), "another request") {
		t.Errorf("another body: %s", a.body)
	}
	f.ask(t, once(f.admin, "k1"), "POST", org+"/types", map[string]string{"id": "sensor"}).is(t, 422)
	f.ask(t, once(f.admin, "k2"), "POST", org+"/apps", in).is(t, 201)                         // another key is another request
	f.ask(t, once(application(key.Key, key.Token), "k1"), "POST", org+"/apps", in).is(t, 201) // and another caller's is, too
	if n := apps(); n != before+2 {
		t.Errorf("there are %d API keys, want %d", n, before+2)
	}
	for _, bad := range []string{"", strings.Repeat("x", 256), "ä"} {
		f.ask(t, once(f.admin, bad), "POST", org+"/apps", in).is(t, 422)
	}
	f.ask(t, once(once(f.admin, "a"), "b"), "POST", org+"/apps", in).is(t, 422)
	f.ask(t, once(anonymous, "k1"), "POST", org+"/apps", in).is(t, 401)
	f.ask(t, once(f.admin, "big"), "POST", org+"/apps", `{"name":"`+strings.Repeat("x", 70_000)+`"}`).is(t, 413)
}

// What was refused and changed nothing may be asked for again with the same key, when
// the reason is gone.
func TestIdempotencyKeyAfterRefusal(t *testing.T) {
	f := start(t)
	org := "/api/v1/orgs/" + string(f.first.Org.ID)
	device := map[string]string{"type": "later", "id": "one"}
	f.ask(t, once(f.admin, "k"), "POST", org+"/devices", device).is(t, 404)
	f.ask(t, f.admin, "POST", org+"/types", map[string]string{"id": "later"}).is(t, 201)
	f.ask(t, once(f.admin, "k"), "POST", org+"/devices", device).is(t, 201)
	f.ask(t, once(f.admin, "k"), "POST", org+"/devices", device).is(t, 201)
	f.ask(t, once(f.admin, "other"), "POST", org+"/devices", device).is(t, 409) // it exists
}

// Of many who ask at the same time one does it, and the others are told so or get its answer.
func TestIdempotencyKeyAtTheSameTime(t *testing.T) {
	f := start(t)
	org := "/api/v1/orgs/" + string(f.first.Org.ID)
	answers := make([]answer, 8)
	var wg sync.WaitGroup
	for i := range answers {
		wg.Go(func() {
			answers[i] = f.ask(t, once(f.admin, "k"), "POST", org+"/types", map[string]string{"id": "fresh"})
		})
	}
	wg.Wait()
	done := 0
	for _, a := range answers {
		switch {
		case a.status == 201 && a.header.Get("Idempotent-Replayed") == "":
			done++
		case a.status == 409 && a.header.Get("Retry-After") == "":
			t.Errorf("it does not say when to ask again: %s", a.body)
		case a.status != 201 && a.status != 409:
			t.Errorf("%d %s", a.status, a.body)
		}
	}
	if done != 1 {
		t.Errorf("it was carried out %d times", done)
	}
}
