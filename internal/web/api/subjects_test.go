package api_test

import (
	"encoding/json"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
)

func TestEveryRouteHasItsSubject(t *testing.T) {
	var document struct {
		Paths map[string]map[string]json.RawMessage
	}
	start(t).ask(t, anonymous, "GET", "/api/v1/openapi.json", nil).is(t, 200).into(t, &document)
	subjects := map[string]string{}
	for path, methods := range document.Paths {
		for _, raw := range methods {
			var operation struct{ Tags []string }
			require.OK(t, json.Unmarshal(raw, &operation))
			if len(operation.Tags) != 1 || operation.Tags[0] == "" {
				t.Errorf("%s has no subject; declare its Routes and Subject in the resources.go of its service", path)
				continue
			}
			subjects[path] = operation.Tags[0]
		}
	}
	for path, want := range map[string]string{
		"/cluster": "cluster", "/server/authorities": "certificate authority", "/me/sessions": "sign-in",
		"/me/memberships": "members", "/orgs/{org}": "organisations", "/orgs/{org}/rules": "MQTT users",
	} {
		if subjects[path] != want {
			t.Errorf("%s is under %q, want %q", path, subjects[path], want)
		}
	}
}
