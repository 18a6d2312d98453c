package cloudmqtt

import (
	"context"
	"encoding/json"
	"fmt"
	"strconv"
	"testing"

	"github.com/keepmq/keepmq/internal/iam/records"
)

// An instance is made, looked at, renamed and deleted as the platform's client does it:
// that reads the id as a number, and waits until it is ready.
func TestInstances(t *testing.T) {
	f := start(t)
	var made struct{ ID float64 }
	a := f.ask(t, f.admin, "POST", ofAccount, `{"name":"Plant","plan":"cat","region":"amazon-web-services::us-east-1"}`).is(t, 200)
	must(t, json.Unmarshal([]byte(a.body), &made))
	path := ofAccount + "/" + strconv.Itoa(int(made.ID))
	f.ask(t, f.admin, "GET", path, "").is(t, 200).says(t, fmt.Sprintf(`{"id":%.0f,"name":"Plant","url":"mqtts://example.com:8883","ready":true}`, made.ID))
	f.ask(t, f.admin, "PUT", path, `{"name":"Factory","plan":"koala"}`).is(t, 200)
	f.ask(t, f.admin, "PUT", path, `{"name":"Factory"}`).is(t, 200).says(t, fmt.Sprintf(`{"id":%.0f,"name":"Factory","url":"mqtts://example.com:8883","ready":true}`, made.ID))
	f.ask(t, f.admin, "DELETE", path, "").is(t, 204)
	f.ask(t, f.admin, "GET", path, "").is(t, 404)
	f.ask(t, f.admin, "DELETE", path, "").is(t, 404)

	f.ask(t, f.admin, "GET", ofAccount+"/ours00", "").is(t, 200).says(t, `{"id":"ours00","name":"ours00","url":"mqtts://example.com:8883","ready":true}`)
	_, err := f.registry.Orgs.CreateOrg(context.Background(), root, records.Org{ID: "fleet1"})
	must(t, err)
	f.ask(t, f.admin, "DELETE", ofAccount+"/fleet1", "").is(t, 404) // it has devices, and is no instance
	f.ask(t, f.admin, "GET", ofAccount, "").is(t, 200).says(t, `[{"id":"ours00","name":"ours00","url":"mqtts://example.com:8883","ready":true},{"id":"theirs","name":"theirs","url":"mqtts://example.com:8883","ready":true}]`)
	f.ask(t, f.admin, "PATCH", ofAccount, "").is(t, 405)
	if _, err := f.registry.Orgs.Org(context.Background(), root, "fleet1"); err != nil {
		t.Error(err)
	}
}
