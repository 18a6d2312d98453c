package hub

import (
	"context"
	"maps"
	"net/http"
	"slices"
	"strconv"

	"github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/internal/base/safetext"
	"github.com/keepmq/keepmq/internal/storage/resource"
)

// newestLines returns, for each parent in a part, its line with the highest number that has not been rolled back.
func newestLines(im resource.Importer, part, parent string) (map[string]resource.Object, error) {
	numberOf := func(line resource.Object) int {
		n, _ := strconv.Atoi(line.Text("number")) // 0 for no line
		return n
	}
	found := map[string]resource.Object{}
	err := im.Each(part, func(line resource.Object) error {
		name := line.Name(parent)
		if line.Text("outcome") != "rolled-back" && numberOf(line) > numberOf(found[name]) {
			found[name] = line
		}
		return nil
	})
	return found, err
}

// fleetOrigin keeps a fleet stopped. It also halts one whose revision had not reached all its devices,
// because the new server does not know which of them have failed.
func fleetOrigin(fleet resource.Object) resource.Object {
	state, devices := fleet.Text("state"), fleet.Child("devices")
	switch {
	case state == "paused" || state == "halted":
		return fleet.Only("state").With("reason", safetext.Chars(fleet.Text("reason"), 1000))
	case state == "done" && !devices.Has("failed") && !devices.Has("skipped"):
		return resource.Object{}.With("state", "running")
	}
	return resource.Object{}.With("state", "halted").With("reason", "it was imported before all devices had this revision; resume it if that is still wanted")
}

// importFleet gives a fleet its newest revision, and the revision to which it would roll back.
func importFleet(ctx context.Context, im resource.Importer, fleet resource.Object) error {
	revisions := map[string]resource.Object{}
	err := im.Each("edge-fleet-revisions", func(line resource.Object) error {
		if line.Name("{name}") == fleet.Text("name") {
			revisions[line.Text("number")] = line
		}
		return nil
	})
	if err != nil {
		return err
	}
	newest := revisions[fleet.Text("revision")]
	origin := fleetOrigin(fleet).With("previous_text", revisions[newest.Text("previous")].Text("text"))
	request := resource.As[client.EdgeFleetChange](fleet.Child("settings")).With("origin", origin)
	maps.Copy(request, newest.Only("text", "comment"))
	return im.Call(ctx, http.MethodPut, fleet.Path("/edge-fleets/{name}"), request, nil)
}

// importConfigurations gives the devices that follow no fleet their last good configuration.
func importConfigurations(ctx context.Context, im resource.Importer) error {
	versions, err := newestLines(im, "edge-versions", "{device}")
	if err != nil {
		return err
	}
	manual := map[string]bool{} // taken out of their fleet, even if they still run its version
	err = im.Each("edge-variables", func(line resource.Object) error {
		manual[line.Text("device")] = line.Is("manual")
		return nil
	})
	if err != nil {
		return err
	}
	s := resource.Step{Label: "edge configurations", Name: "{device}",
		Apply: resource.Send(http.MethodPost, "/edge/{device}/versions", resource.Fields("text", "comment"))}
	for _, device := range slices.Sorted(maps.Keys(versions)) {
		if versions[device].Has("fleet") && !manual[device] {
			continue
		}
		if err := im.Apply(ctx, s, versions[device]); err != nil {
			return err
		}
	}
	return nil
}
