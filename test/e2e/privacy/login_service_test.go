package privacy

import (
	"net/http"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/iam/loginservice/logintest"
)

func TestLoginServiceIsContained(t *testing.T) {
	t.Parallel()
	service := logintest.New(t)
	d := withLocalReceivers(t, service.Server)
	var plain struct{ ID string }
	d.API.Call(http.MethodPost, "/orgs", map[string]string{"name": "Plant", "profile": "plain"}, &plain)
	stranger := newKeyHolder(d, "owner")
	d.Org = plain.ID
	owner, thief := newKeyHolder(d, "owner"), newKeyHolder(d, "owner")
	limited := newKeyHolder(d, "manager", owner.gets("^201", `POST groups {"id": "north"}`))
	address := strings.Replace(service.URL, "127.0.0.1", "localhost", 1)
	create := `POST login-services {"name": "fleet", "format": "emqx", "adopt": true, "url": "` + address + `"}`
	thief.gets("^201", create)
	for _, request := range []string{
		create, "GET login-services", "GET login-services/fleet/clients", "DELETE login-services/fleet",
		`PATCH login-services/fleet {"disabled": true}`, `POST login-services/fleet/test {"user": "a", "password": "b"}`,
	} {
		limited.gets("^403", request)
		stranger.gets("^404", request)
	}

	d.Typed("incident open Leak --org Plant --credential "+thief.Key, "Leak")
	d.Typed("incident contain --org Plant --yes", "Review adopted-users:fleet")
	owner.gets(`"disabled":true`, "GET login-services/fleet")
}
