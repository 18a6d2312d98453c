package transfer

import (
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
)

// archiveOf returns an export of an earlier release with some files.
func archiveOf(files map[string]string) *Archive {
	folder := fstest.MapFS{}
	a := &Archive{files: folder, Manifest: Manifest{Lines: map[string]int{}}}
	for name, content := range files {
		folder[name] = &fstest.MapFile{Data: []byte(content)}
		a.Manifest.Lines[name] = 1
	}
	return a
}

var staff = map[string]string{
	auditFile: `{"record": {"action": "org.export", "actor": "person::unsure"}}
		{"record": {"action": "org.export", "actor": "person::exporter"}}`,
	"roles.jsonl": `{"name": "all", "permissions": ["device:read", "device:write"]}
		{"name": "read", "permissions": ["device:read"]}
		{"name": "other", "permissions": ["type:read"]}`,
	"teams.jsonl":            `{"id": "yard", "role": "all", "limited": true, "groups": ["yard"]}`,
	"service-accounts.jsonl": `{"id": "off", "role": "all", "disabled": true}`,
	"locks.jsonl": `{"kind": "principal", "target": "person:locked"}
		{"kind": "principal", "target": "person:fine", "expires": "2001-01-01T00:00:00Z"}`,
	"members.jsonl": `{"person": "exporter", "role": "all"}
		{"person": "unsure", "role": "all"}
		{"person": "fine", "role": "all", "shut_out": false}
		{"person": "banned", "role": "all", "shut_out": true}
		{"person": "locked", "role": "all", "shut_out": false}
		{"person": "off", "role": "read", "shut_out": false, "disabled": true}
		{"person": "ended", "role": "all", "shut_out": false, "expires": "2001-01-01T00:00:00Z"}
		{"person": "ending", "role": "all", "shut_out": false, "expires": "2099-01-01T00:00:00Z"}
		{"person": "demoted", "role": "read", "shut_out": false}
		{"person": "moved", "role": "other", "shut_out": false}
		{"person": "groupless", "role": "all", "shut_out": false, "limited": true}
		{"person": "both", "role": "all", "shut_out": false, "limited": true, "groups": ["hall"], "teams": ["yard"]}
		{"person": "mixed", "role": "read", "shut_out": false, "teams": ["yard"]}`,
	"api-keys.jsonl": `{"key": "off", "role": "all", "disabled": true}
		{"key": "narrow", "role": "all", "maker": "person:demoted"}
		{"key": "heir", "role": "all", "maker": "person:locked"}
		{"key": "loop", "role": "all", "maker": "application:loop"}`,
}

func TestKeysKeepAtMostTheirEffectiveRights(t *testing.T) {
	t.Parallel()
	o, err := archiveOf(staff).owners(time.Now())
	require.OK(t, err)
	const unchanged, disabled, all = "false", "true", `["device:read","device:write"]`
	for maker, want := range map[string]string{
		"":                   unchanged,
		"person:fine":        unchanged,
		"person:exporter":    unchanged,
		"person:unsure":      disabled,
		"person:banned":      disabled,
		"person:locked":      disabled,
		"person:ended":       disabled,
		"person:gone":        disabled,
		"person:moved":       disabled,
		"service:off":        disabled,
		"application:off":    disabled,
		"application:heir":   disabled,
		"application:loop":   disabled,
		"person:ending":      "false 2099-01-01T00:00:00Z",
		"person:off":         `true ["device:read"] false []`,
		"person:demoted":     `false ["device:read"] false []`,
		"application:narrow": `false ["device:read"] false []`,
		"person:groupless":   `false ` + all + ` true []`,
		"person:both":        `false ` + all + ` true ["hall","yard"]`,
		"person:mixed":       `false ` + all + ` true ["yard"]`,
	} {
		key := object{}.With("key", "k").With("role", "all").With("maker", maker)
		o.principals["application:k"] = key
		request, note := o.request(key)
		got := strings.Join(strings.Fields(request.Name("{disabled} {permissions} {limited} {groups} {expires}")), " ")
		if got != want || (note == "") != (want == unchanged) {
			t.Errorf("a key of %q: got %s and the note %q, want %s", maker, got, note, want)
		}
	}
}

func TestToDoOfAnEarlierExport(t *testing.T) {
	t.Parallel()
	a := archiveOf(map[string]string{
		"members.jsonl": `{"person": "p", "disabled": true}`,
		"webhooks.jsonl": `{"url": "https://example.com/whole"}
			{"url": "https://example.com", "format": "slack"}
			{"url": "https://example.com", "url_hidden": true}`,
		"edge-fleets.jsonl": `{"state": "done", "devices": {"healthy": 1}}
			{"state": "done", "devices": {"skipped": 1}}
			{"state": "running"}
			{"state": "paused"}`,
	})
	toDo := strings.Join(a.toDo(false), "\n")
	for _, want := range []string{
		"invite (not the 1 that", "invitation.create", "the webhooks (1)", "(2) whose addresses are secret", "paused or halted (3)", "Watson's connectors",
	} {
		if !strings.Contains(toDo, want) {
			t.Errorf("%q is missing in:\n%s", want, toDo)
		}
	}
}
