package hub

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/ota/rollout"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// The states of a fleet's device, besides Checking, OnTrial and Waiting, which it shares
// with fleets, versions and tunnels.
const (
	Watching = rollout.Watching
	Healthy  = rollout.Healthy
	Current  = rollout.Current // it had the configuration before the present phases
	Failed   = rollout.Failed
	Skipped  = rollout.Skipped
	Invalid  = "invalid"

	// The fleet matches these devices, but does not configure them.
	Manual     = "manual"
	Overridden = "overridden"
	NoAgent    = "no_agent"
	Disabled   = "disabled"

	outsideStates = `'manual', 'overridden', 'no_agent', 'disabled'`
)

// FleetDeviceStates returns the states of a fleet's devices, in the order to show them.
func FleetDeviceStates() []string {
	return []string{Healthy, Current, Watching, OnTrial, Waiting, Checking, Failed, Invalid, Skipped, Manual, Overridden, NoAgent, Disabled}
}

// A progress is how far one device is in one fleet: a row of edge_fleet_device.
type progress struct {
	state, reason string
	digest        string // of the rendering that the state is about
	stale         bool   // the template or the values have changed since that was checked
	phased        bool   // it takes a slot of the present phases, and its failure can halt them
	sent          bool   // the device has been given that rendering in this attempt
	problems      string // the names of the problems it had before, with line breaks between
	changed       time.Time
}

func (p progress) shown() string {
	if p.stale {
		return Checking
	}
	return p.state
}

// A member is a device that a fleet matches.
type member struct {
	device
	progress
	stored progress // its state is empty if the device has just joined

	claimedBy                  string // another fleet
	disabled, hasAgent, manual bool
	values                     string // JSON

	// Of its newest version.
	wanted                 int64
	wantedDigest           string
	outcome, outcomeReason string
}

func (m *member) fields() []any {
	p := &m.stored
	return []any{&m.org, &m.typ, &m.id, &m.disabled, &m.claimedBy, &m.hasAgent, &m.manual, &m.wanted, &m.wantedDigest, &m.outcome, &m.outcomeReason, &m.values,
		&p.state, &p.reason, &p.digest, &p.stale, &p.phased, &p.sent, &p.problems, store.Time(&p.changed)}
}

// readMembers returns the devices that f matches now, or of those only one. all is the
// organisation's fleets.
func (f fleet) readMembers(ctx context.Context, tx *store.Tx, all []fleet, only *device) ([]member, error) {
	claimedBy, args := f.claimedBy(all, []any{f.org, f.name})
	matches, args := f.matches(args)
	if only != nil {
		args = append(args, only.typ, only.id)
		matches += fmt.Sprintf(" AND d.type = $%d AND d.id = $%d", len(args)-1, len(args))
	}
	members, err := store.Collect(ctx, tx, (*member).fields, `SELECT d.org, d.type, d.id, d.disabled, `+claimedBy+`,
			COALESCE(e.reported_at, 0) > 0, COALESCE(e.manual, FALSE), COALESCE(e.wanted, 0), COALESCE(e.wanted_digest, ''),
			COALESCE(v.outcome, ''), COALESCE(v.reason, ''), COALESCE(x.content, '{}'),
			COALESCE(m.state, ''), COALESCE(m.reason, ''), COALESCE(m.digest, ''), COALESCE(m.stale, FALSE), COALESCE(m.phased, FALSE),
			COALESCE(m.sent, FALSE), COALESCE(m.problems, ''), m.changed_at
		`+records.FromAllDevices+`
		LEFT JOIN edge_device e ON e.org = d.org AND e.type = d.type AND e.device = d.id
		LEFT JOIN edge_version v ON v.org = d.org AND v.type = d.type AND v.device = d.id AND v.number = e.wanted
		LEFT JOIN edge_variables x ON x.org = d.org AND x.type = d.type AND x.device = d.id
		LEFT JOIN edge_fleet_device m ON m.org = d.org AND m.fleet = $2 AND m.type = d.type AND m.device = d.id
		WHERE d.org = $1 AND `+matches+` ORDER BY d.type, d.id`, args...)
	for i := range members {
		members[i].progress = members[i].stored
	}
	return members, err
}

// outside returns why the fleet does not configure m, or two empty texts.
func (m *member) outside() (state, reason string) {
	switch {
	case m.claimedBy != "":
		return Overridden, "it belongs to the fleet " + m.claimedBy + ", which is older or has a higher priority"
	case m.manual:
		return Manual, "it was configured by hand; keepmq edge fleet adopt hands it to the fleet"
	case m.disabled:
		return Disabled, ""
	case !m.hasAgent:
		return NoAgent, ""
	}
	return "", ""
}

func isOutside(state string) bool {
	return slices.Contains([]string{Manual, Overridden, NoAgent, Disabled}, state)
}

func (m *member) render(r renderer) (rendering, error) {
	var values map[string]string
	if err := json.Unmarshal([]byte(m.values), &values); err != nil {
		return rendering{}, fmt.Errorf("read the variables of %s: %w", m.device, err)
	}
	return r.render(m.device, values)
}

func (m *member) enter(state, reason string, now time.Time) {
	if m.state != state || m.reason != reason {
		m.state, m.reason, m.changed = state, reason, now
	}
}

func (m *member) save(ctx context.Context, tx *store.Tx, fleet string) error {
	return store.Exec(ctx, tx, `INSERT INTO edge_fleet_device (org, type, device, fleet, state, reason, digest, stale, phased, sent, problems, changed_at)
		VALUES ($1, $2, $3, $4, $5, $6, $7, $8, $9, $10, $11, $12) ON CONFLICT (org, fleet, type, device)
		DO UPDATE SET state = $5, reason = $6, digest = $7, stale = $8, phased = $9, sent = $10, problems = $11, changed_at = $12`,
		m.args(fleet, m.state, m.reason, m.digest, m.stale, m.phased, m.sent, m.problems, m.changed.UnixMicro())...)
}

// An EdgeFleetDevice is a device that a fleet matches.
type EdgeFleetDevice struct {
	Device  string    `json:"device" doc:"TYPE:ID."`
	State   string    `json:"state" enum:"checking,waiting,trial,watching,healthy,current,failed,invalid,skipped,manual,overridden,no_agent,disabled"`
	Reason  string    `json:"reason,omitempty"`
	Online  bool      `json:"online"`
	Changed time.Time `json:"changed,omitzero"`
}

// FleetDevices returns a page of a fleet's devices, and where the next begins. only is a
// state, rollout.Problems for all devices with a reason, or empty.
func (s *Service) FleetDevices(
	ctx context.Context, a iam.Actor, org auth.OrgID, name, only string, page iam.Page,
) (all []EdgeFleetDevice, next string, err error) {
	const state, reason = `CASE WHEN m.stale THEN 'checking' ELSE m.state END`, `CASE WHEN m.stale THEN '' ELSE m.reason END`
	err = s.withFleet(ctx, a, org, name, rbac.DeviceRead, func(ctx context.Context, tx *store.Tx, f fleet) error {
		if only != "" && only != rollout.Problems && !slices.Contains(FleetDeviceStates(), only) {
			return errs.E(errs.Invalid, "state must be %s or one of %s", rollout.Problems, strings.Join(FleetDeviceStates(), ", "))
		}
		if !oneLine(page.After) {
			return errs.E(errs.Invalid, "after must be the last device of the previous page")
		}
		typ, id, _ := strings.Cut(page.After, ":")
		matches, args := f.matches([]any{org, f.name, typ, id, only, page.Limit + 1}) // one that has just left is beyond the reach
		all, err = store.Collect(ctx, tx, func(x *EdgeFleetDevice) []any { return []any{&x.Device, &x.State, &x.Reason, store.Time(&x.Changed)} },
			`SELECT m.type || ':' || m.device, `+state+`, `+reason+`, m.changed_at
			FROM edge_fleet_device m`+records.JoinDevice("m")+`
			WHERE m.org = $1 AND m.fleet = $2 AND (m.type, m.device) > ($3, $4) AND `+matches+`
				AND ($5 = '' OR $5 = `+state+` OR $5 = 'problems' AND `+reason+` <> '')
			ORDER BY m.type, m.device LIMIT $6`, args...)
		return err
	})
	if len(all) > page.Limit {
		all, next = all[:page.Limit], all[page.Limit-1].Device
	}
	for i := range all {
		typ, id, _ := strings.Cut(all[i].Device, ":")
		all[i].Online = s.online(device{org, typ, id})
	}
	return all, next, err
}

func (s *Service) online(d device) bool {
	_, offline := s.agentOf(d)
	return offline == nil
}

// withheld reports whether a version from a fleet must not go to its device now: it has
// not arrived, and the device has lost its slot or its fleet.
func (s *Service) withheld(ctx context.Context, d device, v EdgeVersion) (withheld bool, err error) {
	if v.Fleet == "" || v.Outcome != "" {
		return false, nil
	}
	err = store.Row(ctx, s.DB,
		`SELECT NOT EXISTS (SELECT 1 FROM edge_fleet_device WHERE`+ofDevice+`AND state = 'trial')`, d.args()...).Scan(&withheld)
	return withheld, err
}
