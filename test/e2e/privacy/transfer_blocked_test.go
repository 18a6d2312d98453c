package privacy

import (
	"encoding/pem"
	"net/http"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	keepmq "github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/iam/iamtest"
	"github.com/keepmq/keepmq/test/framework/fixture"
)

// enrolSensor asks for a certificate for a sensor of the installation's organisation, with a new token.
func enrolSensor(d *fixture.Installation, id string, csr []byte) error {
	d.T.Helper()
	var enrolment struct{ Token string }
	d.API.Call(http.MethodPost, "/orgs/"+d.Org+"/devices/sensor/"+id+"/enrolments", struct{}{}, &enrolment)
	request := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE REQUEST", Bytes: csr})
	return d.API.Do(http.MethodPost, "/enrol", map[string]string{"token": enrolment.Token, "csr": string(request)}, nil)
}

// After a move, every device enrols again, and most keep their key files.
func TestLeakedKeysStayBlockedAfterAMove(t *testing.T) {
	t.Parallel()
	from, to := fixture.NewFleet(t), fixture.NewEmpty(t, filepath.Join(t.TempDir(), "data"))
	requests := map[string][]byte{}
	for _, id := range []string{"leaked", "deleted", "cleared", "healthy"} {
		from.API.Call(http.MethodPost, "/orgs/"+from.Org+"/devices", map[string]string{"type": "sensor", "id": id}, nil)
		requests[id] = iamtest.NewCSR(t)
		require.OK(t, enrolSensor(from, id, requests[id]))
	}
	for _, id := range []string{"leaked", "deleted", "cleared"} {
		from.Typed("cert revoke --device sensor:"+id+" --reason key-compromise --yes", "Revoked")
	}
	from.API.Call(http.MethodDelete, "/orgs/"+from.Org+"/devices/sensor/deleted", nil, nil)
	from.Typed("cert revoke --device sensor:cleared --reason unspecified --yes", "no longer count as leaked")

	var first, second keepmq.ListBlockedKey
	from.API.Call(http.MethodGet, "/orgs/"+from.Org+"/blocked-keys?limit=1", nil, &first)
	from.API.Call(http.MethodGet, "/orgs/"+from.Org+"/blocked-keys?limit=1&after="+first.Next, nil, &second)
	if len(first.Items) != 1 || len(second.Items) != 1 || first.Items[0] == second.Items[0] || second.Next != "" {
		t.Fatalf("the pages of blocked keys are %+v and %+v", first, second)
	}

	path, _ := export(from, from.Org)
	to.Keepmq(`blocked keys +2\n`, "org", "import", path)
	to.Org = from.Org
	require.OK(t, enrolSensor(to, "healthy", requests["healthy"]))
	require.OK(t, enrolSensor(to, "cleared", requests["cleared"]))
	if enrolSensor(to, "leaked", requests["deleted"]) == nil {
		t.Error("the leaked key of a deleted device has got a certificate")
	}
	refusal := enrolSensor(to, "leaked", requests["leaked"])
	if refusal == nil {
		t.Fatal("a leaked key has got a certificate")
	}

	remedy := regexp.MustCompile(`cert revoke --serial \w+ --reason unspecified`).FindString(refusal.Error())
	if remedy == "" {
		t.Fatalf("the refusal has no remedy: %v", refusal)
	}
	to.Typed(remedy+" --yes", "no longer count as leaked")
	require.OK(t, enrolSensor(to, "leaked", requests["leaked"]))

	// The lifted block stays lifted in the next move, and the other one stays in force.
	path, _ = export(to, to.Org)
	from.Keepmq(`blocked keys +1\n`, "org", "import", path, "--id", "copy01", "--name", "Copy")
	from.Org = "copy01"
	from.Typed("cert revoke --device sensor:healthy --reason key-compromise --yes", "no key was blocked")
	require.OK(t, enrolSensor(from, "leaked", requests["leaked"]))
	if enrolSensor(from, "leaked", requests["deleted"]) == nil {
		t.Error("a leaked key has got a certificate after the second move")
	}

	// The owner can take the remedy back.
	from.Typed(strings.Replace(remedy, "unspecified", "key-compromise --yes", 1), "Revoked")
	if enrolSensor(from, "leaked", requests["leaked"]) == nil {
		t.Error("a key that was blocked again has got a certificate")
	}
}
