package transfer

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// notExported are the routes that tell nothing of their own: what other routes have too, what is
// calculated, and what passes within days.
var notExported = strings.Fields(`
	/alarms/* /artifacts/*/* /bridges/* /commands/* /dashboards/* /device-jobs/* /devices/*/* /edge/* /edge-fleets/* /groups/*
	/issuers/* /requests/* /rollouts/* /teams/*/members /tunnels/* /types/* /certificates

	/apps/*/limits /devices/*/*/limits /users/*/limits /artifact-root-status /certificate-standings /compliance/devices /device-counts
	/explain /key /lagging-devices /mappings/presets /mappings/suggestions /readers /stats

	/artifact-uploads /clients /compliance/refusals /limit-events /queues /refusals /refusals/* /traces /traces/*/events
	/webhooks/*/deliveries/*
`)

// exportedAsFiles are the routes whose data an export has in other files than parts.
var exportedAsFiles = strings.Fields(`/export /export/with-secrets /readings /readings/export /artifacts/*/*/content`)

// A new route of an organisation must be exported, or be listed above.
func TestEveryRouteIsExportedOrExcused(t *testing.T) {
	known := slices.Concat(notExported, exportedAsFiles, []string{"/kinds/*/limits"})
	for _, p := range parts {
		for _, path := range []string{p.path, p.detail} {
			path, _, _ = strings.Cut(path, "?")
			path = strings.ReplaceAll(path, "{type}:{id}", "{device}")
			known = append(known, placeholder.ReplaceAllString(path, "*"))
		}
	}
	// Package client has a method for each route, which a test of the API ensures.
	operations, err := os.ReadFile("../../../client/operations.go")
	if err != nil {
		t.Fatal(err)
	}
	text := regexp.MustCompile(`"\+url\.PathEscape\(\w+\)`).ReplaceAllString(string(operations), `*"`)
	text = strings.ReplaceAll(text, `"+"`, "")
	routes := regexp.MustCompile(`"GET", "/orgs/\*([^"?]*)`).FindAllStringSubmatch(text, -1)
	if len(routes) < len(parts) {
		t.Fatalf("found only %d routes", len(routes))
	}
	for _, route := range routes {
		if !slices.Contains(known, route[1]) {
			t.Errorf("GET /orgs/{org}%s is neither in parts nor in notExported", route[1])
		}
	}
}
