package csvimport

import (
	"context"
	"maps"
	"slices"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam/records"
)

// membersByGroup returns the rows that have one of the given outcomes, by the groups that they name.
func (p *Plan) membersByGroup(outcomes ...string) map[string][]*Row {
	byGroup := map[string][]*Row{}
	for i := range p.Rows {
		row := &p.Rows[i]
		if !slices.Contains(outcomes, row.Outcome) {
			continue
		}
		for _, group := range row.groups {
			byGroup[group] = append(byGroup[group], row)
		}
	}
	return byGroup
}

// planGroups notes the missing groups as mistakes. It skips groups with a condition, because the condition selects their members.
func (im Importer) planGroups(ctx context.Context, p *Plan) error {
	byGroup := p.membersByGroup(New, Exists)
	for _, id := range slices.Sorted(maps.Keys(byGroup)) {
		g, err := im.Devices.Group(ctx, im.Actor, im.Org, id)
		switch code := errs.CodeOf(err); {
		case code == errs.NotFound || code == errs.Denied:
			p.mistake(byGroup[id][0].Line, "%s; create the group first, or remove it from the file", errs.Message(err))
		case err != nil:
			return err
		case g.Where == "":
			p.Groups = append(p.Groups, id)
		}
	}
	return nil
}

// addToGroups adds the devices of the rows that have one of the given outcomes to their groups.
func (im Importer) addToGroups(ctx context.Context, p *Plan, outcomes ...string) {
	byGroup := p.membersByGroup(outcomes...)
	for _, id := range p.Groups {
		for rows := range slices.Chunk(byGroup[id], records.MaxGroupChange) {
			var names []records.DeviceName
			for _, row := range rows {
				names = append(names, row.Record.Name())
			}
			err := im.Devices.ChangeGroupDevices(ctx, im.Actor, im.Org, id, names, nil)
			if err == nil {
				continue
			}
			for _, row := range rows {
				row.Outcome = Failed
				row.Problem = "the device exists, but was not added to the group " + id + ": " + errs.Message(err)
			}
		}
	}
}
