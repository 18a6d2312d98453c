package api_test

import (
	"bytes"
	"net/http"
	"sync"
	"testing"
)

const admins = "/api/v1/server/admins"

func bearerOf(token string) caller {
	return func(r *http.Request) { r.Header.Set("Authorization", "Bearer "+token) }
}

// addAdministrator returns the id and a session of a new administrator.
func (f *fixture) addAdministrator(t *testing.T, email string) (string, caller) {
	var x struct{ ID, Code, Token string }
	f.ask(t, f.admin, "POST", admins, map[string]string{"person": email}).is(t, 201).into(t, &x)
	id, code := x.ID, map[string]string{"code": x.Code}
	f.ask(t, anonymous, "POST", "/api/v1/sign-in", code).is(t, 200).into(t, &x)
	f.ask(t, anonymous, "POST", "/api/v1/sign-in", code).is(t, 401)
	return id, bearerOf(x.Token)
}

func TestAdministrators(t *testing.T) {
	f := start(t)
	first, org := admins+"/"+f.first.Administrator.ID, "/api/v1/orgs/"+string(f.first.Org.ID)
	f.ask(t, f.admin, "DELETE", first, nil).is(t, 409)
	f.ask(t, f.admin, "POST", admins, `{"person": "ann@"}`).is(t, 422)
	f.ask(t, f.admin, "POST", admins, `{"person": "ann"}`).is(t, 404)
	key := f.manager(t)
	f.ask(t, key, "GET", admins, nil).is(t, 403)
	f.ask(t, key, "POST", admins, `{"person": "eve@example.com"}`).is(t, 403)
	f.ask(t, key, "DELETE", first, nil).is(t, 403)

	id, ann := f.addAdministrator(t, " Ann@Example.com")
	f.ask(t, f.admin, "POST", admins, `{"person": "ann@example.com"}`).is(t, 409)
	f.ask(t, ann, "GET", admins, nil).is(t, 200)
	f.ask(t, ann, "GET", org+"/devices", nil).is(t, 403)
	var made struct{ ID string }
	f.ask(t, ann, "POST", org+"/support", `{"reason": "help"}`).is(t, 201).into(t, &made)
	f.ask(t, f.admin, "POST", org+"/support/"+made.ID+"/grant", `{}`).is(t, 200)
	f.ask(t, ann, "GET", org+"/devices", nil).is(t, 200)

	// The rights end in a session that is open.
	f.ask(t, f.admin, "DELETE", admins+"/ann@example.com", nil).is(t, 204)
	f.ask(t, ann, "GET", admins, nil).is(t, 403)
	f.ask(t, ann, "GET", org+"/devices", nil).is(t, 404)
	f.ask(t, ann, "GET", "/api/v1/me", nil).is(t, 200)

	// An address that is not confirmed may be anybody's.
	f.ask(t, f.admin, "POST", admins, `{"person": "ann@example.com"}`).is(t, 409)
	if again := f.ask(t, f.admin, "POST", admins, map[string]string{"person": id}).is(t, 201); bytes.Contains(again.body, []byte("code")) {
		t.Errorf("a way into an existing account: %s", again.body)
	}

	// One who is locked out does not count.
	lock := map[string]string{"kind": "principal", "target": "person:" + id, "reason": "away"}
	f.ask(t, f.admin, "POST", "/api/v1/locks", lock).is(t, 201).into(t, &made)
	f.ask(t, f.admin, "DELETE", first, nil).is(t, 409)
	f.ask(t, f.admin, "DELETE", "/api/v1/locks/"+made.ID, nil).is(t, 204)
	f.ask(t, f.admin, "DELETE", first, nil).is(t, 204)
}

func TestAdministratorsRemoveEachOther(t *testing.T) {
	f := start(t)
	id, ann := f.addAdministrator(t, "ann@example.com")
	var one, other answer
	var both sync.WaitGroup
	both.Go(func() { one = f.ask(t, f.admin, "DELETE", admins+"/"+id, nil) })
	both.Go(func() { other = f.ask(t, ann, "DELETE", admins+"/"+f.first.Administrator.ID, nil) })
	both.Wait()
	if (one.status == 204) == (other.status == 204) {
		t.Errorf("got %d and %d, want one removal", one.status, other.status)
	}
}
