package hub

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/edge/template"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/devices"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// Variables have a table of their own. A device can write its metadata, and could thereby
// point its own configuration anywhere, or halt its fleet.

const (
	maxValuesSize  = 8 << 10 // of one device, as JSON
	devicesPerTurn = 200     // whose variables one transaction writes
)

// exampleDevice is used to check a fleet's template while the fleet has no device.
var exampleDevice = template.Device{Type: "type", ID: "id"}

// EdgeVariables is the variables of a device, and the fleet that uses them.
type EdgeVariables struct {
	Device string            `json:"device" doc:"TYPE:ID."`
	Values map[string]string `json:"values"`
	Fleet  string            `json:"fleet,omitempty" doc:"The fleet that the device belongs to."`
	Manual bool              `json:"manual,omitempty" doc:"It was configured by hand, so its fleet leaves it alone."`
}

// An EdgeVariableChange sets and removes variables of one device. The others stay.
type EdgeVariableChange struct {
	Device string            `json:"device" maxLength:"200" doc:"ID or TYPE:ID."`
	Set    map[string]string `json:"set,omitempty"`
	Unset  []string          `json:"unset,omitempty" maxItems:"100"`
}

// An EdgeVariableResult describes the effect of a change of variables.
type EdgeVariableResult struct {
	Named   int               `json:"named" doc:"Devices in the request."`
	Changed int               `json:"changed" doc:"Devices whose variables differ now."`
	Unused  []string          `json:"unused,omitempty" doc:"Variables that were set for a device whose fleet does not use them."`
	Stopped []string          `json:"stopped,omitempty" doc:"The paused or halted fleets of these devices, which send nothing until they are resumed."`
	Invalid int               `json:"invalid" doc:"Devices that cannot get their fleet's configuration with these values. They keep what they run."`
	Devices []EdgeFleetDevice `json:"devices,omitempty" doc:"Up to 1,000 of those, and why."`
}

// ownerOf returns the fleet that a device belongs to, or one without a name.
func ownerOf(ctx context.Context, tx *store.Tx, all []fleet, d device) (fleet, error) {
	last := fleet{settings: EdgeFleetSettings{Priority: -maxPriority - 1}}
	claimedBy, args := last.claimedBy(all, d.args())
	name, err := store.Value[string](ctx, tx, `SELECT `+claimedBy+records.FromDevice, args...)
	if i := slices.IndexFunc(all, func(f fleet) bool { return f.name == name }); i >= 0 {
		return all[i], err
	}
	return fleet{}, err
}

// mayAffectFleets refuses a change to a device that a fleet outside the reach matches, because the device's
// failure would halt that fleet. An overridden fleet counts too, because it may get the device back.
func mayAffectFleets(ctx context.Context, tx *store.Tx, all []fleet, reach devices.Reach, d device) error {
	outside := slices.DeleteFunc(slices.Clone(all), func(f fleet) bool { return f.within(reach) })
	if len(outside) == 0 {
		return nil
	}
	f, err := ownerOf(ctx, tx, outside, d)
	if err != nil || f.name == "" {
		return err
	}
	return errs.E(errs.Denied, "%s matches a fleet that reaches beyond your groups, which this could halt; ask somebody who manages that fleet", d)
}

func readValues(ctx context.Context, tx *store.Tx, d device) (map[string]string, error) {
	values := map[string]string{}
	stored, err := store.Column[[]byte](ctx, tx, `SELECT content FROM edge_variables WHERE`+ofDevice, d.args()...)
	if err != nil || len(stored) == 0 {
		return values, err
	}
	err = json.Unmarshal(stored[0], &values)
	return values, err
}

func readVariables(ctx context.Context, tx *store.Tx, d device) (x EdgeVariables, f fleet, err error) {
	all, err := readFleets(ctx, tx, d.org)
	if err != nil {
		return x, f, err
	}
	if f, err = ownerOf(ctx, tx, all, d); err != nil {
		return x, f, err
	}
	x.Device, x.Fleet = d.String(), f.name
	if x.Values, err = readValues(ctx, tx, d); err != nil {
		return x, f, err
	}
	err = tx.QueryRowContext(ctx, `SELECT EXISTS (SELECT 1 FROM edge_device WHERE`+ofDevice+`AND manual)`, d.args()...).Scan(&x.Manual)
	return x, f, err
}

// Variables returns the variables of a device.
func (s *Service) Variables(ctx context.Context, a iam.Actor, org auth.OrgID, name string) (x EdgeVariables, err error) {
	ctx, d, err := s.find(ctx, a, org, name, rbac.DeviceRead)
	if err != nil {
		return x, err
	}
	err = s.DB.View(ctx, func(tx *store.Tx) error {
		x, _, err = readVariables(ctx, tx, d)
		return err
	})
	return x, err
}

// Preview renders a template for a device, and stores nothing. Without a text it takes the
// template of the device's fleet.
func (s *Service) Preview(ctx context.Context, a iam.Actor, org auth.OrgID, name, text string) (string, error) {
	ctx, d, err := s.find(ctx, a, org, name, rbac.DeviceRead)
	if err != nil {
		return "", err
	}
	var values map[string]string
	err = s.DB.View(ctx, func(tx *store.Tx) error {
		x, f, err := readVariables(ctx, tx, d)
		values = x.Values
		if err != nil || text != "" {
			return err
		}
		if f.name == "" {
			return errs.E(errs.NotFound, "no fleet matches %s; give a template to preview", d)
		}
		revision, err := f.readRevision(ctx, tx, 0)
		text = revision.Text
		return err
	})
	if err != nil {
		return "", err
	}
	r, err := s.parseTemplate(ctx, org, text)
	if err != nil {
		return "", err
	}
	return s.renderText(ctx, org, r, template.Device{Type: d.typ, ID: d.id, Values: values})
}

func (s *Service) renderText(ctx context.Context, org auth.OrgID, r renderer, d template.Device) (string, error) {
	release, err := s.parsing.Take(ctx, org)
	if err != nil {
		return "", err
	}
	defer release()
	return r.Render(d)
}

// A valueEdit is an EdgeVariableChange whose device has been found.
type valueEdit struct {
	EdgeVariableChange
	member  member // with the values after the change
	fleet   string
	stopped bool // that fleet is paused or halted
}

// merge returns a device's values after a change as JSON, and whether they differ.
func (c EdgeVariableChange) merge(old map[string]string) (stored []byte, differ bool, err error) {
	values := maps.Clone(old)
	for _, name := range c.Unset {
		delete(values, name)
	}
	for name, value := range c.Set {
		if err := template.CheckVariable(name, value); err != nil {
			return nil, false, errs.E(errs.Invalid, "%s: %s", c.Device, errs.Message(err))
		}
		values[name] = value
	}
	stored, err = json.Marshal(values)
	if len(values) > template.MaxVariables || len(stored) > maxValuesSize {
		return nil, false, errs.E(errs.Invalid, "%s: a device may have %d variables with %d KiB in all; unset some",
			c.Device, template.MaxVariables, maxValuesSize>>10)
	}
	return stored, !maps.Equal(old, values), err
}

// SetVariables changes the variables of devices. It checks all changes before it stores
// any, and then stores them in several transactions. Repeating it does no harm.
func (s *Service) SetVariables(ctx context.Context, a iam.Actor, org auth.OrgID, changes []EdgeVariableChange) (EdgeVariableResult, error) {
	ctx, reach, err := s.Devices.Reach(ctx, a, org, rbac.DeviceManage, rbac.SomeDevices)
	if err != nil {
		return EdgeVariableResult{}, err
	}
	ctx = store.ForOrg(ctx, string(org))
	var edits []valueEdit
	var templates map[string]string
	err = s.DB.View(ctx, func(tx *store.Tx) error {
		edits, templates, err = readEdits(ctx, tx, org, reach, changes)
		return err
	})
	if err != nil {
		return EdgeVariableResult{}, err
	}
	result, err := s.forecastEdits(ctx, org, edits, templates)
	if err != nil {
		return result, err
	}
	result.Named = len(edits)
	// A request that times out must not leave a checked file half stored.
	ctx = context.WithoutCancel(ctx)
	for some := range slices.Chunk(edits, devicesPerTurn) {
		var changed int
		err := s.DB.Update(ctx, func(tx *store.Tx) error {
			changed, err = s.storeEdits(ctx, tx, a, some)
			return err
		})
		if err != nil {
			return result, fmt.Errorf("store variables after %d devices: %w", result.Changed, err)
		}
		result.Changed += changed
	}
	return result, nil
}

// ImportVariables is SetVariables for a CSV file, as template.ReadSheet reads it.
func (s *Service) ImportVariables(ctx context.Context, a iam.Actor, org auth.OrgID, sheet string) (EdgeVariableResult, error) {
	if _, _, err := s.Devices.Reach(ctx, a, org, rbac.DeviceManage, rbac.SomeDevices); err != nil {
		return EdgeVariableResult{}, err
	}
	release, err := s.importing.Take(ctx, org)
	if err != nil {
		return EdgeVariableResult{}, err
	}
	defer release()
	rows, err := template.ReadSheet([]byte(sheet))
	if err != nil {
		return EdgeVariableResult{}, err
	}
	var changes []EdgeVariableChange
	for _, row := range rows {
		changes = append(changes, EdgeVariableChange{Device: row.Device, Set: row.Values, Unset: row.Unset})
	}
	return s.SetVariables(ctx, a, org, changes)
}

// readEdits finds the device of each change, and the templates of their fleets by name.
func readEdits(ctx context.Context, tx *store.Tx, org auth.OrgID, reach devices.Reach, changes []EdgeVariableChange) ([]valueEdit, map[string]string, error) {
	all, err := readFleets(ctx, tx, org)
	if err != nil {
		return nil, nil, err
	}
	var edits []valueEdit
	templates, seen := map[string]string{}, map[device]bool{}
	for _, c := range changes {
		d, err := findIn(ctx, tx, org, reach, c.Device)
		if err != nil {
			return nil, nil, err
		}
		if seen[d] {
			return nil, nil, errs.E(errs.Invalid, "%s is named twice; join the two", d)
		}
		seen[d] = true
		if err := mayAffectFleets(ctx, tx, all, reach, d); err != nil {
			return nil, nil, err
		}
		old, err := readValues(ctx, tx, d)
		if err != nil {
			return nil, nil, err
		}
		values, _, err := c.merge(old)
		if err != nil {
			return nil, nil, err
		}
		f, err := ownerOf(ctx, tx, all, d)
		if err != nil {
			return nil, nil, err
		}
		if f.name != "" && templates[f.name] == "" {
			revision, err := f.readRevision(ctx, tx, 0)
			if err != nil {
				return nil, nil, err
			}
			templates[f.name] = revision.Text
		}
		edits = append(edits, valueEdit{c, member{device: d, values: string(values)}, f.name, f.state != Running})
	}
	return edits, templates, nil
}

func (s *Service) forecastEdits(ctx context.Context, org auth.OrgID, edits []valueEdit, templates map[string]string) (result EdgeVariableResult, err error) {
	renderers := map[string]renderer{}
	for name, text := range templates {
		if renderers[name], err = s.parseTemplate(ctx, org, text); err != nil {
			return result, err
		}
	}
	checker, unused := s.newChecker(), map[string]bool{}
	for _, e := range edits {
		r, inFleet := renderers[e.fleet]
		if !inFleet {
			continue
		}
		if e.stopped && !slices.Contains(result.Stopped, e.fleet) {
			result.Stopped = append(result.Stopped, e.fleet)
		}
		for name := range e.Set {
			if !slices.Contains(r.Names(), name) {
				unused[name] = true
			}
		}
		found, err := checker.check(ctx, r, &e.member)
		if err != nil {
			return result, err
		}
		if found.mistake == "" {
			continue
		}
		result.Invalid++
		if result.Invalid <= maxNamed {
			d := e.member.device
			result.Devices = append(result.Devices, EdgeFleetDevice{Device: d.String(), State: Invalid, Reason: found.mistake, Online: s.online(d)})
		}
	}
	result.Unused = slices.Sorted(maps.Keys(unused))
	return result, nil
}

// storeEdits returns how many devices it changed.
func (s *Service) storeEdits(ctx context.Context, tx *store.Tx, a iam.Actor, edits []valueEdit) (changed int, err error) {
	for _, e := range edits {
		d := e.member.device
		old, err := readValues(ctx, tx, d)
		if err != nil {
			return 0, err
		}
		values, differ, err := e.merge(old)
		if err != nil {
			return 0, err
		}
		if !differ {
			continue
		}
		changed++
		_, err = tx.ExecContext(ctx, `INSERT INTO edge_variables (org, type, device, content) VALUES ($1, $2, $3, $4)
			ON CONFLICT (org, type, device) DO UPDATE SET content = $4`, d.args(string(values))...)
		if err != nil {
			return 0, err
		}
		err = s.editProgress(ctx, tx, d, func(_ string, p *progress) { p.stale = !isOutside(p.state) })
		if err != nil {
			return 0, err
		}
		unset := slices.DeleteFunc(slices.Clone(e.Unset), func(name string) bool { _, had := old[name]; return !had })
		detail := map[string]any{"set": slices.Sorted(maps.Keys(e.Set)), "unset": unset, "sha256": sha(string(values))}
		if err := a.Record(ctx, tx, d.org, "edge.variables", d.String(), detail); err != nil {
			return 0, err
		}
	}
	return changed, nil
}
