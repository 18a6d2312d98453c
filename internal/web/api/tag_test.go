package api_test

import (
	"encoding/json"
	"net/http"
	"strings"
	"sync"
	"testing"
)

// match has who make a change that depends on a tag.
func match(who caller, tags ...string) caller {
	return func(r *http.Request) {
		who(r)
		r.Header["If-Match"] = tags
	}
}

// What somebody has read is changed only if it still is so.
func TestIfMatch(t *testing.T) {
	f := start(t)
	org := "/api/v1/orgs/" + string(f.first.Org.ID)
	f.ask(t, f.admin, "POST", org+"/types", map[string]string{"id": "fresh", "description": "one"}).is(t, 201)
	f.ask(t, f.admin, "POST", org+"/apps", map[string]string{"name": "a"}).is(t, 201)
	path := org
	tag := func() string {
		t.Helper()
		s := f.ask(t, f.admin, "GET", path, nil).is(t, 200).header.Get("ETag")
		if len(s) < 10 || s[0] != '"' {
			t.Fatalf("%s has the tag %q", path, s)
		}
		return s
	}
	first := tag()
	f.ask(t, f.admin, "PATCH", org+"/types/fresh", map[string]any{"certificate_hours": 48}).is(t, 200)
	if tag() != first {
		t.Error("the tag changes with something else")
	}
	f.ask(t, match(f.admin, first), "PATCH", path, map[string]string{"name": "second"}).is(t, 200)
	second := tag()
	a := f.ask(t, match(f.admin, first), "PATCH", path, map[string]string{"name": "third"}).is(t, 412)
	if a.header.Get("ETag") != second || !strings.Contains(string(a.body), "read it again") {
		t.Errorf("%v %s", a.header, a.body)
	}
	var o struct{ Name string }
	f.ask(t, f.admin, "GET", path, nil).is(t, 200).into(t, &o)
	if o.Name != "second" {
		t.Errorf("it is called %q", o.Name)
	}
	f.ask(t, match(f.admin, `"x", `+second), "PATCH", path, map[string]string{"name": "fourth"}).is(t, 200)
	f.ask(t, match(f.admin, "*"), "PATCH", path, map[string]string{"name": "fifth"}).is(t, 200)
	f.ask(t, match(f.admin, `W/`+tag()), "PATCH", path, map[string]string{"name": "sixth"}).is(t, 412)
	f.ask(t, match(anonymous, "*"), "PATCH", path, map[string]string{"name": "x"}).is(t, 401)
	f.ask(t, match(f.admin, "*"), "PATCH", path, `{"nonsense":1}`).is(t, 422)

	path = org + "/types/fresh"
	old := tag()
	f.ask(t, f.admin, "PATCH", path, map[string]any{"certificate_hours": 72}).is(t, 200)
	f.ask(t, match(f.admin, old), "DELETE", path, nil).is(t, 412)
	f.ask(t, match(f.admin, tag()), "DELETE", path, nil).is(t, 204)
	f.ask(t, match(f.admin, "*"), "DELETE", path, nil).is(t, 404)
}

// Of many who change the same at the same time, each on top of what they have read, no
// change is lost.
func TestIfMatchAtTheSameTime(t *testing.T) {
	f := start(t)
	path := "/api/v1/orgs/" + string(f.first.Org.ID)
	f.ask(t, f.admin, "PATCH", path, map[string]string{"name": "n"}).is(t, 200)
	const people, changes = 4, 3
	var wg sync.WaitGroup
	for range people {
		wg.Go(func() {
			for done := 0; done < changes; {
				read := f.ask(t, f.admin, "GET", path, nil)
				var o struct{ Name string }
				if err := json.Unmarshal(read.body, &o); err != nil {
					t.Errorf("%s: %v", read.body, err)
					return
				}
				switch a := f.ask(t, match(f.admin, read.header.Get("ETag")), "PATCH", path, map[string]string{"name": o.Name + "+"}); a.status {
				case 200:
					done++
				case 412, 503:
				default:
					t.Errorf("%d %s", a.status, a.body)
					return
				}
			}
		})
	}
	wg.Wait()
	var o struct{ Name string }
	f.ask(t, f.admin, "GET", path, nil).is(t, 200).into(t, &o)
	if want := "n" + strings.Repeat("+", people*changes); o.Name != want {
		t.Errorf("changes were lost: %q, want %q", o.Name, want)
	}
}
