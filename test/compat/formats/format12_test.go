package formats

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/storage/audit"
	"github.com/keepmq/keepmq/test/framework/fixture"
)

// The last release with format 12 wrote this folder, and a backup of it. The addresses of a
// webhook, and of one that was deleted, contain "planted", and so do their audit records.
func TestFormat12(t *testing.T) {
	t.Parallel()
	d := unpack(t, "format12")
	d.Org = "plain1"
	if len(clearText(d)) == 0 {
		t.Fatal("the search does not find what the old release stored")
	}
	sealsWebhooks(d)
	restore(d)
	sealsWebhooks(d)
}

func sealsWebhooks(d *fixture.Installation) {
	d.Start()
	defer d.Server.Kill()
	t := d.T
	address := fmt.Sprint("https://localhost:", d.Server.HTTPSPort)
	asSaved(d, "three cold rooms in Bremen\n", "login", "--server", address, "--email", "admin@example.com")
	isSealed := func() {
		t.Helper()
		if list := asSaved(d, "", "webhook", "list"); !strings.Contains(list, "https://127.0.0.1:1/…") {
			t.Errorf("the webhooks:\n%s", list)
		}
		if files := clearText(d); files != nil {
			t.Errorf("the address is in the clear in %v", files)
		}
	}
	isSealed()

	var old struct {
		Checkpoint string
		Key        string `json:"verifier_key"`
	}
	require.OK(d.T, json.Unmarshal([]byte(d.Read("checkpoint.json")), &old))
	export := asSaved(d, "", "audit", "export", "--checkpoint", d.File("checkpoint", old.Checkpoint))
	v, err := audit.VerifyExport(strings.NewReader(export), old.Key, old.Checkpoint)
	if err != nil || v.Redacted != 2 || strings.Contains(export, "planted") {
		t.Errorf("the audit log: %+v, %v\n%s", v, err, export)
	}

	out := asSaved(d, "", "restore", "--from", d.Home+"/backup", "--identity", "key.txt", "--org", d.Org, "--yes")
	if !strings.Contains(strings.ToLower(out), "restored") {
		t.Fatal(out)
	}
	isSealed()
}
