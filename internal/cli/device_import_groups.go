package cli

import (
	"context"
	"slices"

	"github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/internal/device/csvimport"
)

// manualGroups checks that the groups in a list exist. It returns those without a condition, since the others get their devices automatically.
func manualGroups(ctx context.Context, r *remote, all []csvimport.Device) ([]string, error) {
	var manual []string
	checked := map[string]bool{}
	for _, d := range all {
		for _, id := range d.Groups {
			if checked[id] {
				continue
			}
			checked[id] = true
			g, err := r.api().GetGroup(ctx, r.org, id)
			if err != nil {
				return nil, hint("nothing was created; create the group first, or remove it from the file", "line %d: %w", d.Line, err)
			}
			if g.Where == "" {
				manual = append(manual, id)
			}
		}
	}
	return manual, nil
}

// addToGroups puts the new devices of a batch into their groups, and with --update the existing ones too.
func (im *deviceImporter) addToGroups(ctx context.Context, done []importedDevice) error {
	if im.dry {
		return nil
	}
	for _, id := range im.groups {
		var members []client.DeviceName
		for _, d := range done {
			if slices.Contains(d.Groups, id) && (im.update || d.Became == importMade) {
				members = append(members, client.DeviceName{Type: d.Type, ID: d.ID})
			}
		}
		for some := range slices.Chunk(members, groupChangeSize) {
			if _, err := im.remote.api().UpdateGroupDevices(ctx, im.remote.org, id, client.GroupChange{Add: some}); err != nil {
				return hint("keep the tokens printed so far, and run the command again with --update", "add devices to the group %s: %w", id, err)
			}
		}
	}
	return nil
}
