package api_test

import (
	"archive/zip"
	"bytes"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/base/secret"
)

func TestExportAndDeleteAccounts(t *testing.T) {
	f := start(t)
	org := "/api/v1/orgs/" + string(f.first.Org.ID)
	invite := func(org, email, role string) string {
		var i struct{ Code string }
		f.ask(t, f.admin, "POST", org+"/invitations", map[string]any{"email": email, "role": role}).is(t, 201).into(t, &i)
		return i.Code
	}
	join := func(name, role string) caller {
		token, _, err := f.registry.People.Enter(t.Context(), secret.New(invite(org, name+"@example.com", role)), name+" Lee", "cli", "192.0.2.7", "test")
		require.OK(t, err)
		return func(r *http.Request) { r.Header.Set("Authorization", "Bearer "+token.Reveal()) }
	}
	olga, ann, bob := join("olga", "owner"), join("ann", "manager"), join("bob", "manager")
	none, password := map[string]any{}, "four warm halls in Kiel"
	f.ask(t, ann, "POST", "/api/v1/me/password", map[string]any{"password": password}).is(t, 204)
	f.ask(t, olga, "POST", org+"/invitations", map[string]any{"email": "eve@example.com"}).is(t, 201)

	file := f.ask(t, olga, "GET", "/api/v1/me/export", nil).is(t, 200).body
	archive, err := zip.NewReader(bytes.NewReader(file), int64(len(file)))
	require.OK(t, err)
	var all strings.Builder
	for _, entry := range archive.File {
		r, err := entry.Open()
		require.OK(t, err)
		_, err = io.Copy(&all, r)
		require.OK(t, err)
	}
	exported := map[string]bool{
		"olga@example.com": true, "192.0.2.7": true, "invitation.create": true,
		"eve@": false, "ann@": false, "\\u0001": false,
	}
	for text, want := range exported {
		if strings.Contains(all.String(), text) != want {
			t.Errorf("the export has %q: %v", text, !want)
		}
	}

	// Bob also belongs elsewhere.
	f.ask(t, f.admin, "POST", "/api/v1/orgs", map[string]any{"id": "plain1", "profile": "plain"}).is(t, 201)
	f.ask(t, bob, "POST", "/api/v1/me/memberships", map[string]any{"code": invite("/api/v1/orgs/plain1", "bob@example.com", "manager")}).is(t, 200)
	f.ask(t, olga, "POST", "/api/v1/people/bob@example.com/delete", none).is(t, 403)
	f.ask(t, olga, "GET", "/api/v1/people/bob@example.com/export", nil).is(t, 403)
	f.ask(t, bob, "POST", "/api/v1/people/olga@example.com/delete", none).is(t, 404)
	f.ask(t, f.manager(t), "POST", "/api/v1/people/ann@example.com/delete", none).is(t, 403)
	f.ask(t, f.admin, "POST", "/api/v1/me/delete", none).is(t, 409)
	f.ask(t, bob, "POST", org+"/apps", none).is(t, 201)
	f.ask(t, bob, "POST", "/api/v1/me/delete", none).is(t, 409) // an API key would stop working

	f.ask(t, ann, "POST", org+"/locks", map[string]any{"kind": "address", "target": "203.0.113.0/24", "reason": "by ann Lee"}).is(t, 201)
	f.ask(t, ann, "POST", "/api/v1/me/delete", none).is(t, 403)
	f.ask(t, ann, "POST", "/api/v1/me/delete", map[string]any{"present": password}).is(t, 200)
	f.ask(t, ann, "GET", "/api/v1/me", nil).is(t, 401)
	log := string(f.ask(t, f.admin, "GET", "/api/v1/audit?limit=1000&org="+string(f.first.Org.ID), nil).is(t, 200).body)
	named := strings.Contains(log, "ann@") || strings.Contains(log, "ann Lee")
	if named || !strings.Contains(log, `"pseudonym":"deleted person`) || !strings.Contains(log, "bob@") {
		t.Errorf("the audit log after the deletion: %s", log)
	}
	require.OK(t, f.record.Verify(t.Context()))

	join("carl", "manager")
	f.ask(t, olga, "POST", "/api/v1/people/carl@example.com/delete", none).is(t, 200)
	var me struct{ ID string }
	f.ask(t, f.admin, "GET", "/api/v1/me", nil).is(t, 200).into(t, &me)
	f.ask(t, olga, "PATCH", org+"/members/"+me.ID, map[string]any{"role": "manager"}).is(t, 200)
	f.ask(t, olga, "POST", "/api/v1/me/delete", none).is(t, 409) // the last owner
}
