package hub

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/hours"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/devices"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/ota/rollout"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// A fleet gives all devices of a type or group one template. Requests only store the desired
// state (fleet_apply.go, fleet_control.go, variables.go). A loop compares it with the devices' actual
// state (fleet_run.go), moves each device through its states (fleet_member.go),
// and sends it an ordinary version when its phase allows (fleet_round.go, fleet_write.go).
// All progress is in the database. A round handles one batch of the devices that have
// changed (fleet_tracker.go), and uses only counts for the others (fleet_count.go).

// The states of a fleet. Only the first three are stored.
const (
	Running  = rollout.Running
	Paused   = rollout.Paused
	Halted   = rollout.Halted
	Checking = "checking" // also a state of devices
	Done     = rollout.Done
)

const maxFleets = 100 // of an organisation

// EdgeFleetSettings says which devices a fleet has, and how carefully they are changed.
type EdgeFleetSettings struct {
	Type        string `json:"type,omitempty" doc:"Devices of this type."`
	Group       string `json:"group,omitempty" doc:"Devices in this resource group. With a type, only those of that type."`
	Priority    int    `json:"priority" doc:"A device that several fleets match belongs to the highest, and among equals to the oldest."`
	Phases      string `json:"phases"`
	Soak        string `json:"soak"`
	Timeout     string `json:"timeout"`
	MaxFailures string `json:"max_failures"`
	Window      string `json:"window,omitempty"`
	Parallel    int    `json:"parallel"`
}

// DefaultFleetSettings returns the settings of a new fleet, which are those of rollouts.
func DefaultFleetSettings() EdgeFleetSettings {
	p := rollout.Plan{}.WithDefaults()
	return EdgeFleetSettings{Phases: p.Phases, Soak: p.Soak, Timeout: p.Timeout, MaxFailures: p.MaxFailures, Parallel: p.Parallel}
}

// ExplicitWindow returns the window with the time zone of every period.
func (x EdgeFleetSettings) ExplicitWindow() string { return hours.Explicit(x.Window) }

func (x EdgeFleetSettings) schedule() (rollout.Schedule, error) {
	p := rollout.Plan{Phases: x.Phases, Soak: x.Soak, Timeout: x.Timeout, MaxFailures: x.MaxFailures, Window: x.Window, Parallel: x.Parallel}
	return p.Schedule()
}

// An EdgeFleet is a fleet and its progress.
type EdgeFleet struct {
	Name     string            `json:"name"`
	Settings EdgeFleetSettings `json:"settings"`
	Revision int64             `json:"revision"`
	State    string            `json:"state" enum:"checking,running,paused,halted,done"`
	Reason   string            `json:"reason,omitempty" doc:"Why it halted."`
	Waits    string            `json:"waits_for,omitempty" doc:"What it waits for while it is checking or running."`
	Phase    int               `json:"phase" doc:"From 1."`
	Phases   []int             `json:"phase_devices" doc:"How many devices are changed by the end of each phase."`
	Total    int               `json:"total"`
	Devices  map[string]int    `json:"devices" doc:"How many devices are in each state."`
	Changed  time.Time         `json:"changed"`
	Created  time.Time         `json:"created"`
}

// A fleet is a row of edge_fleet.
type fleet struct {
	org           auth.OrgID
	name          string
	settings      EdgeFleetSettings
	groupCreated  int64
	revision      int64
	state, reason string
	phase         int
	checked       bool // the revision has been checked for every device, and may be sent
	skipInvalid   bool // invalid devices do not stop this revision
	ignoreWindow  bool // the present phases go on at any time
	created       time.Time
	changed       time.Time // by a request
	orders        orderLog
	adoptBefore   int64 // it is taking over the devices that were configured by hand before this, in microseconds

	schedule    rollout.Schedule
	groupExists bool
	stored      []byte // the settings
}

func (f *fleet) fields() []any {
	return []any{&f.org, &f.name, &f.stored, &f.groupCreated, &f.revision, &f.state, &f.reason, &f.phase,
		&f.checked, &f.skipInvalid, &f.ignoreWindow, store.Time(&f.created), store.Time(&f.changed),
		&f.orders.pending, &f.orders.last, &f.adoptBefore}
}

const fleetColumns = `org, name, settings, group_created_at, revision, state, reason, phase, checked, skip_invalid, ignore_window,
	created_at, changed_at, orders, last_order, adopt_before`

// readFleets returns an organisation's fleets, in the order in which they claim devices.
func readFleets(ctx context.Context, tx *store.Tx, org auth.OrgID) ([]fleet, error) {
	all, err := store.Collect(ctx, tx, (*fleet).fields, `SELECT `+fleetColumns+` FROM edge_fleet WHERE org = $1 AND state <> $2`, org, deleted)
	if err != nil {
		return nil, err
	}
	for i := range all {
		f := &all[i]
		if err := json.Unmarshal(f.stored, &f.settings); err != nil {
			return nil, fmt.Errorf("read fleet %s: %w", f.name, err)
		}
		if f.schedule, err = f.settings.schedule(); err != nil {
			return nil, err
		}
		if f.settings.Group != "" {
			isGone, err := records.GroupIsGone(ctx, tx, org, f.settings.Group, f.groupCreated)
			if err != nil {
				return nil, err
			}
			f.groupExists = !isGone
		}
	}
	slices.SortFunc(all, byPrecedence)
	return all, nil
}

func byPrecedence(a, b fleet) int {
	return cmp.Or(cmp.Compare(b.settings.Priority, a.settings.Priority), a.created.Compare(b.created), cmp.Compare(a.name, b.name))
}

func (f fleet) save(ctx context.Context, tx *store.Tx) error {
	settings, err := json.Marshal(f.settings)
	if err != nil {
		return err
	}
	return store.Exec(ctx, tx, `INSERT INTO edge_fleet (`+fleetColumns+`)
		VALUES ($1, $2, $3, $4, $5, $6, $7, $8, $9, $10, $11, $12, $13, $14, $15, $16)
		ON CONFLICT (org, name) DO UPDATE SET settings = $3, group_created_at = $4, revision = $5, state = $6, reason = $7, phase = $8,
			checked = $9, skip_invalid = $10, ignore_window = $11, changed_at = $13, orders = $14, last_order = $15, adopt_before = $16`,
		f.org, f.name, string(settings), f.groupCreated, f.revision, f.state, f.reason, f.phase,
		f.checked, f.skipInvalid, f.ignoreWindow, f.created.UnixMicro(), f.changed.UnixMicro(),
		f.orders.pending, f.orders.last, f.adoptBefore)
}

func (f fleet) lastPhase() bool { return f.phase >= f.schedule.Phases() }

// within reports whether every device that f can ever have is within a reach.
func (f fleet) within(reach devices.Reach) bool {
	return reach.All() == nil || f.groupExists && reach.CoversGroup(f.settings.Group)
}

// checkUnshared refuses a fleet with a gateway that also carries devices beyond a reach.
func (f fleet) checkUnshared(ctx context.Context, tx *store.Tx, reach devices.Reach) error {
	if reach.All() == nil {
		return nil
	}
	matches, args := f.matches([]any{f.org})
	isShared, args := reach.WhereShared(args)
	shared, err := records.ReadNames(ctx, tx, `SELECT d.type, d.id`+records.FromDevices+`AND `+matches+` AND `+isShared+` LIMIT 1`, args...)
	if err != nil || len(shared) == 0 {
		return errs.While("look for shared gateways", err)
	}
	return records.SharedGateway(shared[0])
}

// matches returns the SQL condition that a row d of device is of f's type and group.
func (f fleet) matches(args []any) (string, []any) {
	where := "TRUE"
	if f.settings.Type != "" {
		args = append(args, f.settings.Type)
		where = fmt.Sprintf("d.type = $%d", len(args))
	}
	if f.settings.Group == "" {
		return where, args
	}
	if !f.groupExists {
		return where + " AND FALSE", args
	}
	args = append(args, f.settings.Group)
	return where + " AND " + records.IsListedIn(fmt.Sprintf("$%d", len(args))), args
}

// claimedBy returns the SQL expression for the fleet that claims a row d of device with priority
// over f, or an empty text.
func (f fleet) claimedBy(all []fleet, args []any) (string, []any) {
	cases := "CASE WHEN FALSE THEN ''"
	for _, other := range all {
		if other.name == f.name || byPrecedence(other, f) > 0 {
			continue
		}
		var where string
		where, args = other.matches(args)
		args = append(args, other.name)
		cases += fmt.Sprintf(" WHEN %s THEN CAST($%d AS TEXT)", where, len(args))
	}
	return cases + " ELSE '' END", args
}

// pick returns the fleet with a name, if it is within a reach.
func pick(all []fleet, name string, reach devices.Reach) (fleet, error) {
	for _, f := range all {
		if f.name == name && f.within(reach) {
			return f, nil
		}
	}
	return fleet{}, errs.E(errs.NotFound, "fleet %.60q not found; keepmq edge fleet list shows the fleets", name)
}

// withFleet calls fn in a transaction with a fleet that the actor may do p with. For
// rbac.DeviceManage, fn may write.
func (s *Service) withFleet(ctx context.Context, a iam.Actor, org auth.OrgID, name string, p rbac.Permission,
	fn func(context.Context, *store.Tx, fleet) error,
) error {
	ctx, reach, err := s.Devices.Reach(ctx, a, org, p, rbac.SomeDevices)
	if err != nil {
		return err
	}
	ctx = store.ForOrg(ctx, string(org))
	transact := s.DB.View
	if p == rbac.DeviceManage {
		transact = s.DB.Update
		defer s.WakeFleets()
	}
	return transact(ctx, func(tx *store.Tx) error {
		all, err := readFleets(ctx, tx, org)
		if err != nil {
			return err
		}
		f, err := pick(all, name, reach)
		if err != nil {
			return err
		}
		if p == rbac.DeviceManage {
			if err := f.checkUnshared(ctx, tx, reach); err != nil {
				return err
			}
		}
		return fn(ctx, tx, f)
	})
}

// target describes which devices f matches, for comparing.
func (f fleet) target() string {
	return fmt.Sprintf("%q %q %d %t", f.settings.Type, f.settings.Group, f.groupCreated, f.groupExists)
}

// selection returns the devices of f's type and group. Unlike matches, it treats a later group with the same ID as f's group.
func (f fleet) selection() devices.Selection {
	return devices.Of(f.org, f.settings.Type, f.settings.Group)
}

// describe returns f with its counts.
func (s *Service) describe(ctx context.Context, tx *store.Tx, f fleet) (EdgeFleet, error) {
	t, err := f.count(ctx, tx)
	x := EdgeFleet{Name: f.name, Settings: f.settings, Revision: f.revision, State: f.state, Reason: f.reason,
		Phase: f.phase, Phases: f.schedule.Sizes(t.due()), Devices: t.all, Changed: f.changed, Created: f.created}
	for _, n := range t.all {
		x.Total += n
	}
	switch {
	case f.state != Running:
	case !f.checked || t.all[Checking] > 0:
		x.State, x.Waits = Checking, "the configuration of each device to be checked"
	case t.all[OnTrial] > 0:
		x.Waits = "devices to try it and report"
	case t.all[Watching] > 0:
		x.Waits = "devices to stay healthy for " + f.settings.Soak + ", and then to be connected"
	case t.all[Waiting] == 0 && t.all[Unconfirmed] > 0:
		x.Waits = "unconfirmed devices to report, or for keepmq edge keep or keepmq edge send"
	case t.all[Waiting] == 0:
		x.State = Done
	case !f.schedule.Open(s.Now()) && (!f.ignoreWindow || t.phased[Waiting] == 0):
		x.Waits = "the maintenance window, " + f.settings.ExplicitWindow()
	case !f.lastPhase() && t.phased[Unproven] > 0:
		x.Waits = "a connected device whose sources all give values; to go on without that proof, apply it with --phases 100%"
	default:
		x.Waits = "devices to connect"
	}
	return x, err
}

// Fleets lists the fleets within the actor's reach, in the order in which they claim devices.
func (s *Service) Fleets(ctx context.Context, a iam.Actor, org auth.OrgID) (list []EdgeFleet, err error) {
	ctx, reach, err := s.Devices.Reach(ctx, a, org, rbac.DeviceRead, rbac.SomeDevices)
	if err != nil {
		return nil, err
	}
	ctx = store.ForOrg(ctx, string(org))
	err = s.DB.View(ctx, func(tx *store.Tx) error {
		list = []EdgeFleet{}
		all, err := readFleets(ctx, tx, org)
		if err != nil {
			return err
		}
		for _, f := range all {
			if !f.within(reach) {
				continue
			}
			x, err := s.describe(ctx, tx, f)
			if err != nil {
				return err
			}
			list = append(list, x)
		}
		return nil
	})
	return list, err
}

// Fleet returns one fleet.
func (s *Service) Fleet(ctx context.Context, a iam.Actor, org auth.OrgID, name string) (x EdgeFleet, err error) {
	err = s.withFleet(ctx, a, org, name, rbac.DeviceRead, func(ctx context.Context, tx *store.Tx, f fleet) error {
		x, err = s.describe(ctx, tx, f)
		return err
	})
	return x, err
}
