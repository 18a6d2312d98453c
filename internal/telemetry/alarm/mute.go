package alarm

import (
	"context"
	"crypto/rand"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/containment"
	"github.com/keepmq/keepmq/internal/iam/devices"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/selector"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/resource"
	"github.com/keepmq/keepmq/internal/storage/sealed"
	"github.com/keepmq/keepmq/internal/storage/store"
)

const (
	maxMuteFor        = 366 * 24 * time.Hour
	maxMutes          = 1000
	maxCustomersMutes = 50 // of the accounts that are limited to the same groups, which are counted apart
)

// A Mute holds back the messages about alarms for a while. It applies to those that match each of Rule, Source and Group that is set.
type Mute struct {
	ID        string    `json:"id"`
	Rule      string    `json:"rule,omitempty"`
	Source    string    `json:"device,omitempty" doc:"TYPE:ID, or a topic."`
	Group     string    `json:"group,omitempty"`
	Until     time.Time `json:"until"`
	Comment   string    `json:"comment,omitempty"`
	Created   time.Time `json:"created"`
	CreatedBy string    `json:"created_by"`
	Within    []string  `json:"within,omitempty" doc:"Its maker is limited to these groups, so it applies only to their devices."`
}

func (m *Mute) covers(rule, source string, device *devices.Facts) bool {
	if m.Rule != "" && m.Rule != rule || m.Source != "" && m.Source != source {
		return false
	}
	if m.Group != "" && !device.InAny([]string{m.Group}) {
		return false
	}
	return len(m.Within) == 0 || device.InAny(m.Within)
}

// within reports whether everything that a mute covers is within reach. device holds the facts of the mute's Source.
func (m *Mute) within(reach devices.Reach, device *devices.Facts) bool {
	switch {
	case len(m.Within) > 0:
		return !slices.ContainsFunc(m.Within, func(group string) bool { return !reach.CoversGroup(group) })
	case m.Group != "":
		return reach.CoversGroup(m.Group)
	}
	return reach.Covers(device)
}

// readMutes returns the mutes that have not ended, ordered by their end. A customer's mutes end with the customer's account.
func readMutes(ctx context.Context, from store.Viewer, org auth.OrgID, now time.Time) ([]Mute, error) {
	const q = `SELECT id, rule, source, group_id, reach, comment, created_by, created_at, until_at FROM alarm_mute
		WHERE org = $1 AND until_at > $2 AND (reach = '' OR maker IN (` + records.EnabledAccounts + `)) ORDER BY until_at, id`
	scan := func(m *Mute, row store.Scanner) error {
		var reach string
		err := row.Scan(&m.ID, &m.Rule, &m.Source, &m.Group, &reach, sealed.MuteComment.Into(&m.Comment, org, &m.ID),
			&m.CreatedBy, store.Time(&m.Created), store.Time(&m.Until))
		m.Within = strings.Fields(reach)
		return err
	}
	all, err := sealed.List(ctx, from, scan, q, org, now.UnixMicro())
	if err != nil || len(all) == 0 {
		return nil, err
	}
	// A mute ends when the id of one of its groups is used again, perhaps for another customer.
	const since = `(SELECT MIN(created_at) FROM alarm_mute WHERE org = $1)`
	fields := func(g *records.Group) []any { return []any{&g.ID, store.Time(&g.Created)} }
	newer, err := store.Collect(ctx, from, fields, records.GroupsCreatedAfter+since, org)
	for _, g := range newer {
		all = slices.DeleteFunc(all, func(m Mute) bool {
			return g.Created.After(m.Created) && (m.Group == g.ID || slices.Contains(m.Within, g.ID))
		})
	}
	return all, err
}

// Mutes lists the mutes that have not ended. A caller who is limited to groups gets those within them.
func (s *Service) Mutes(ctx context.Context, a iam.Actor, org auth.OrgID) ([]Mute, error) {
	return s.mutesFor(ctx, a, org, rbac.AlertRead)
}

func (s *Service) mutesFor(ctx context.Context, a iam.Actor, org auth.OrgID, p rbac.Permission) ([]Mute, error) {
	ctx, reach, err := s.Devices.Reach(ctx, a, org, p, rbac.SomeDevices)
	if err != nil {
		return nil, err
	}
	all, err := readMutes(ctx, s.DB, org, s.now())
	if err != nil || !reach.Limited() {
		return all, err
	}
	sources := make([]string, len(all))
	for i, m := range all {
		sources[i] = m.Source
	}
	facts, err := devices.ReadFacts(ctx, s.DB, org, sources...)
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(all, func(m Mute) bool { return !m.within(reach, facts[m.Source]) }), nil
}

// Mute stores a mute. The caller fills in Rule, Source, Group, Until and Comment.
// If the caller is limited to groups, the mute applies only to the devices in those groups.
func (s *Service) Mute(ctx context.Context, a iam.Actor, org auth.OrgID, m Mute) (Mute, error) {
	ctx, reach, err := s.Devices.Reach(ctx, a, org, rbac.AlertWrite, rbac.SomeDevices)
	if err != nil {
		return Mute{}, err
	}
	m.ID, m.CreatedBy, m.Within = strings.ToLower(rand.Text()[:10]), a.Principal.String(), reach.Groups()
	m.Created, m.Until = s.now().UTC().Truncate(time.Microsecond), m.Until.UTC().Truncate(time.Microsecond)
	if err := m.check(); err != nil {
		return Mute{}, err
	}
	if err := s.resolveMute(ctx, a, org, reach, &m); err != nil {
		return Mute{}, err
	}
	err = s.changeMutes(ctx, org, func(tx *store.Tx) error {
		if err := m.insert(ctx, tx, org, a.Principal.ID); err != nil {
			return err
		}
		detail := map[string]any{"rule": m.Rule, "device": m.Source, "group": m.Group, "until": m.Until.Format(time.RFC3339), "comment": m.Comment}
		return a.Record(ctx, tx, org, "alarm.mute", m.ID, detail)
	})
	return m, err
}

func (m *Mute) check() error {
	var mistakes iam.Mistakes
	if m.Rule+m.Source+m.Group == "" || m.Source != "" && m.Group != "" {
		mistakes = append(mistakes, "give a device, a group or a rule to mute; a rule can be combined with one of the others")
	}
	if length := m.Until.Sub(m.Created); length <= 0 || length > maxMuteFor {
		mistakes = append(mistakes, "for must be given, and at most 366 days: a mute always has an end in the future")
	}
	mistakes.Add(iam.CheckText("comment", m.Comment, 500))
	mistakes.Add(iam.CheckText("group", m.Group, 200))
	return mistakes.Err()
}

// resolveMute checks that everything a mute names exists within reach, and completes the name of its device.
func (s *Service) resolveMute(ctx context.Context, a iam.Actor, org auth.OrgID, reach devices.Reach, m *Mute) (err error) {
	if reach.Limited() && len(m.Within) == 0 {
		return errs.E(errs.Denied, "your account is limited to groups and has none, so there is nothing that you can mute")
	}
	if m.Rule != "" {
		if _, err := s.ruleWithinReach(ctx, a, org, reach, m.Rule); err != nil {
			return err
		}
	}
	if m.Source != "" {
		source, _, err := s.sourceWithinReach(ctx, a, org, reach, m.Source)
		if err != nil {
			return err
		}
		if source != m.Source && resource.IsApplying(ctx) { // the next apply would not recognise it
			return errs.E(errs.Invalid, "device must be written in full in a file: %s", source)
		}
		m.Source = source
		return nil
	}
	return store.Assuming(s.DB).View(ctx, func(tx *store.Tx) error {
		_, err := reach.Select(ctx, tx, selector.Selector{Group: m.Group})
		return err
	})
}

func (m *Mute) insert(ctx context.Context, tx *store.Tx, org auth.OrgID, maker string) error {
	if err := store.Exec(ctx, tx, `DELETE FROM alarm_mute WHERE org = $1 AND until_at <= $2`, org, m.Created.UnixMicro()); err != nil {
		return err
	}
	reach, limit := strings.Join(m.Within, " "), maxMutes
	if reach != "" {
		limit = maxCustomersMutes
	}
	n, err := store.Value[int](ctx, tx, `SELECT COUNT(*) FROM alarm_mute WHERE org = $1 AND reach = $2`, org, reach)
	if err != nil {
		return err
	}
	if n >= limit {
		return errs.E(errs.Conflict, "you may have %d mutes at a time; end one, or mute a group or a rule", limit)
	}
	const q = `INSERT INTO alarm_mute (org, id, rule, source, group_id, reach, comment, created_by, created_at, until_at, maker)
		VALUES ($1, $2, $3, $4, $5, $6, $7, $8, $9, $10, $11)`
	comment := sealed.MuteComment.Arg(m.Comment, org, m.ID)
	return sealed.Exec(ctx, tx, q, org, m.ID, m.Rule, m.Source, m.Group, reach, comment, m.CreatedBy, m.Created.UnixMicro(), m.Until.UnixMicro(), maker)
}

// Unmute ends a mute early. The alarms that it has held back are sent if they are still active.
func (s *Service) Unmute(ctx context.Context, a iam.Actor, org auth.OrgID, id string) error {
	all, err := s.mutesFor(ctx, a, org, rbac.AlertWrite)
	if err != nil {
		return err
	}
	if !slices.ContainsFunc(all, func(m Mute) bool { return m.ID == id }) {
		return errs.E(errs.NotFound, "mute %.40q not found; it may have ended", id)
	}
	return s.changeMutes(ctx, org, func(tx *store.Tx) error {
		if err := store.Exec(ctx, tx, `DELETE FROM alarm_mute WHERE org = $1 AND id = $2`, org, id); err != nil {
			return err
		}
		return a.Record(ctx, tx, org, "alarm.unmute", id, nil)
	})
}

// changeMutes commits a change. If the standing alarms fit into one batch, they are updated before it returns.
func (s *Service) changeMutes(ctx context.Context, org auth.OrgID, change func(*store.Tx) error) error {
	ctx = iam.ForOrg(ctx, org)
	if err := s.DB.Update(ctx, change); err != nil {
		return err
	}
	b := s.board(org)
	b.dispatcher.version.Add(1)
	const q = `SELECT rule, source FROM alarm WHERE org = $1 AND cleared_at = 0 ORDER BY raised_at DESC LIMIT $2`
	latest, err := store.Collect(ctx, s.DB, ruleAndSource, q, org, s.batch)
	s.logDelay(ctx, errors.Join(err, s.routeAgain(ctx, b, latest)))
	return nil
}

// Ways returns how containment ends mutes, which an intruder may use to hide their actions.
func (s *Service) Ways() containment.Ways {
	open := func(ctx context.Context, tx *store.Tx, org auth.OrgID, id string) (bool, error) {
		return store.Value[bool](ctx, tx, `SELECT until_at > $3 FROM alarm_mute WHERE org = $1 AND id = $2`, org, id, s.now().UnixMicro())
	}
	return containment.Ways{"mute": {Open: open, Cancel: s.Unmute}}
}
