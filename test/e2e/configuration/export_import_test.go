package configuration

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/rogpeppe/go-internal/diff"
)

// awkward are the pieces of texts that spreadsheets, CSV, YAML or JSON read as something else.
var awkward = []string{
	"007", "2.4.0", "1E5", "8.9E+19", "89490200001234567891", "-5", "=", `="1"`, "+", "@", "'", "'esc:", `"`, `\`, ",", ";", "|",
	" ", "  ", "\u00a0", "TRUE", "no", "null", "~", "#", ": ", "{", "<&>", "MAR1", "Köln", "東京", "a",
}

// A sampler makes the same awkward values in every run.
type sampler struct{ *rand.Rand }

func (s sampler) text() string {
	var text strings.Builder
	for range 1 + s.IntN(3) {
		text.WriteString(awkward[s.IntN(len(awkward))])
	}
	return text.String()
}

func (s sampler) object() map[string]any {
	return map[string]any{
		"text": s.text(), "long": json.Number(fmt.Sprint(s.Uint64())), "small": -s.Float64(),
		"nested": map[string]any{"list": []any{s.text(), true, -1}},
	}
}

// fill gives an organisation something awkward for each kind of export.
func (x *team) fill(s sampler) {
	call := func(method, path string, in any) { x.API.Call(method, "/orgs/"+x.Org+path, in, nil) }
	x.run("group create 007", success, "")
	x.run("history enable", success, "")
	var devices, members, panels []any
	for i := range 5 {
		typ := fmt.Sprint("0", i)
		call(http.MethodPost, "/types", map[string]any{"id": typ, "description": s.text()})
		call(http.MethodPatch, "/types/"+typ+"/desired-state", map[string]any{"desired": s.object()})
		panels = append(panels, map[string]any{"kind": "value", "title": "a" + s.text() + "z", "sources": []any{map[string]any{"type": typ, "channel": "c"}}})
	}
	for i := range 100 {
		name := map[string]any{"type": fmt.Sprint("0", i%5), "id": fmt.Sprintf("%03d", i)}
		info := map[string]any{"serial_number": s.text(), "firmware_version": s.text(), "description": s.text(), "device_class": s.text()}
		devices = append(devices, map[string]any{"type": name["type"], "id": name["id"], "info": info, "metadata": s.object()})
		members = append(members, name)
	}
	call(http.MethodPost, "/device-imports", map[string]any{"devices": devices, "no_scram": true})
	call(http.MethodPatch, "/groups/007/devices", map[string]any{"add": members[:30]})
	call(http.MethodPost, "/dashboards", map[string]any{"name": "Board", "panels": panels, "sharing": map[string]any{"audience": "org"}})

	readings := "time,device,channel,value\n"
	for i := range 50 {
		at := time.Now().Add(time.Duration(i-100) * time.Second).UTC().Format(time.RFC3339)
		readings += fmt.Sprintf("%s,00:000,model,%v\n%[1]s,00:000,counter,%[3]d\n", at, s.NormFloat64(), s.Uint64())
	}
	x.File("readings.csv", readings)
	x.run("history import readings.csv", success, "")

	// A group that grants access, by a key that no device has any more.
	x.run("device set 00:000 --set hold=1", success, "")
	x.run("group create free --where metadata.hold!=1", success, "")
	x.run("team create fitters --role viewer --group free", success, "")
	x.run("device set 00:000 --unset hold", success, "")
}

// content returns what must be the same after an export and an import.
func (x *team) content(org string) string {
	var all strings.Builder
	for _, line := range []string{"org dump", "device list --all --json", "group devices 007", "group devices free", "history export"} {
		all.WriteString(x.run(line+" --org "+org, success, ""))
	}
	return regexp.MustCompile(`(?m)^ *"(created|client_id)": .*\n`).ReplaceAllString(all.String(), "")
}

func TestEveryExportComesBackUnchanged(t *testing.T) {
	t.Parallel()
	x := newTeam(t)
	x.fill(sampler{rand.New(rand.NewPCG(8, 8))}) //nolint:gosec // the test must repeat
	want := x.content(x.Org)
	x.File("board.json", x.run("dashboard export Board", success, ""))
	for _, trip := range []struct {
		org   string
		lines []string
	}{
		{x.Org, []string{"device export -o own.csv --decimal comma --channel model", "device import own.csv --update"}},
		{x.Org, []string{"dashboard import board.json --replace Board"}},
		{"Copy", []string{
			"org create Copy --profile plain", "org dump -o all.yaml", "apply -f all.yaml --org Copy",
			"device export -o all.csv", "device import all.csv --no-scram --org Copy",
			"history export -o history.csv", "history import history.csv --org Copy",
		}},
		{"moved1", []string{"org export -o all.zip", "org import all.zip --id moved1 --name Moved --credentials new.csv"}},
	} {
		for _, line := range trip.lines {
			x.run(line, success, "")
		}
		if got := x.content(trip.org); got != want {
			t.Errorf("%q:\n%.3000s", trip.lines, diff.Diff("before", []byte(want), "after", []byte(got)))
		}
	}
	x.run("team show fitters --org moved1", success, "free")
}
