package alarm

import (
	"cmp"
	"context"
	"database/sql"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/safetext"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/devices"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// A Filter selects alarms.
type Filter struct {
	Cleared bool     // cleared alarms too
	Sources []string // only those of these devices, as TYPE:ID or ID, or topics; none: all
	Rule    string   // only those of this rule
	// Chosen, unless it is nil, selects the sources whose alarms are wanted. It must not use the database.
	Chosen func(source string) bool

	id string
}

// cursor returns the cursor of the page that follows this alarm.
func (a Alarm) cursor() string {
	cleared := 0
	if a.State == Cleared {
		cleared = 1
	}
	return fmt.Sprintf("%d.%d.%s", cleared, a.Raised.UnixMicro(), a.ID)
}

func parseCursor(text string) (cleared, raised int64, id string, err error) {
	invalid := errs.E(errs.Invalid, "after must be the next value of the previous page")
	parts := strings.Split(text, ".")
	if len(parts) != 3 || parts[0] != "0" && parts[0] != "1" || !safetext.IsLine(parts[2], 100) {
		return 0, 0, "", invalid
	}
	if raised, err = strconv.ParseInt(parts[1], 10, 64); err != nil {
		return 0, 0, "", invalid
	}
	return int64(parts[0][0] - '0'), raised, parts[2], nil
}

// A position is a place in the list of alarms.
type position struct {
	cleared int64 // 0 among the standing alarms, 1 among the cleared
	raised  int64
	id      string
}

// A listing finds the alarms of a Filter within somebody's reach.
type listing struct {
	Filter
	org     auth.OrgID
	reach   devices.Reach
	within  devices.Matcher // with the devices that were handed over to others
	tenures devices.Tenures
	few     bool // so few devices are within reach that it is quicker to start from them
}

// query returns the statement for the raised_at, id and source of some alarms after a position.
func (l listing) query(after position, limit int) (string, []any) {
	q := iam.Statement{Args: []any{l.org}, Where: []string{"org = $1"}}
	cleared, raised := "cleared_at + 0", "raised_at + 0" // "+ 0" stops the query planner from using the indexes by time
	switch {
	case l.id != "":
		q.And("id = %s", l.id)
	case len(l.Sources) > 0:
		var rows []string
		ids := []string{"''"}
		for _, source := range l.Sources {
			p := q.Arg(source)
			rows = append(rows, "(CAST("+p+" AS TEXT))")
			if auth.CheckDeviceID("", source) == nil {
				ids = append(ids, p)
			}
		}
		named := records.DeviceNames + "AND d.type IN (SELECT t.id" + records.FromTypes + "WHERE t.org = $1) AND d.id IN (" + strings.Join(ids, ", ") + ")"
		q.Where = append(q.Where, "source IN (SELECT column1 FROM (VALUES "+strings.Join(rows, ", ")+") v UNION ALL "+named+")")
	case l.few:
		var names string
		names, q.Args = l.reach.PastNames(q.Args)
		q.Where = append(q.Where, amongNames(names))
	default:
		cleared, raised = "cleared_at", "raised_at"
	}
	if l.Rule != "" {
		q.And("rule || '' = %s", l.Rule)
	}
	if after.cleared == 0 {
		q.Where = append(q.Where, cleared+" = 0")
	} else {
		q.Where = append(q.Where, cleared+" > 0")
	}
	q.And("("+raised+", id) < (%s, %s)", after.raised, after.id)
	query := `SELECT raised_at, id, source FROM alarm WHERE ` + strings.Join(q.Where, " AND ") + ` ORDER BY ` + raised + ` DESC, id DESC LIMIT ` + q.Arg(limit)
	return query, q.Args
}

// find returns the IDs of up to limit alarms after a position, in order.
func (l listing) find(ctx context.Context, tx *store.Tx, after position, limit int) (ids []string, err error) {
	for step := limit; len(ids) < limit; step = min(2*step, 10_000) {
		seen := 0
		query, args := l.query(after, step)
		err := store.Each(ctx, tx, func(rows *sql.Rows) error {
			var source string
			if err := rows.Scan(&after.raised, &after.id, &source); err != nil {
				return err
			}
			seen++
			isOwn := l.within.Has(source) && !l.tenures.Hides(source, after.raised/1000)
			if len(ids) < limit && isOwn && (l.Chosen == nil || l.Chosen(source)) {
				ids = append(ids, after.id)
			}
			return nil
		}, query, args...)
		if err != nil {
			return nil, err
		}
		if seen == step {
			continue
		}
		if after.cleared == 1 || !l.Cleared {
			break
		}
		after = position{cleared: 1, raised: math.MaxInt64}
	}
	return ids, nil
}

// page returns up to limit alarms after a cursor.
func (l listing) page(ctx context.Context, tx *store.Tx, cursor string, limit int) (all []Alarm, err error) {
	after := position{raised: math.MaxInt64}
	if cursor != "" {
		if after.cleared, after.raised, after.id, err = parseCursor(cursor); err != nil {
			return nil, err
		}
	}
	if after.cleared == 1 && !l.Cleared {
		return nil, nil
	}
	ids, err := l.find(ctx, tx, after, limit)
	if err != nil {
		return nil, err
	}
	for some := range slices.Chunk(ids, rowsAtOnce) {
		q := iam.Statement{Args: []any{l.org}}
		query := `SELECT ` + columns + ` FROM alarm WHERE org = $1 AND ` + q.In("id", some) + ` ORDER BY cleared_at > 0, raised_at DESC, id DESC`
		found, err := queryAlarms(ctx, tx, query, q.Args...)
		if err != nil {
			return nil, err
		}
		all = append(all, found...)
	}
	return all, nil
}

// List returns a page of the standing alarms and then, if asked, the cleared ones, each
// newest first. A caller who is limited to resource groups gets those that were raised in their periods.
func (s *Service) List(ctx context.Context, a iam.Actor, org auth.OrgID, f Filter, p iam.Page) (all []Alarm, next string, err error) {
	ctx, reach, err := s.Devices.Reach(ctx, a, org, rbac.AlertRead, rbac.SomeDevices)
	if err != nil {
		return nil, "", err
	}
	readings, err := s.receivable(ctx, a, org)
	if err != nil {
		return nil, "", err
	}
	if slices.ContainsFunc(f.Sources, func(source string) bool { return !safetext.IsLine(source, 200) }) {
		return nil, "", errs.E(errs.Invalid, "the device must be one line of at most 200 characters")
	}
	if !safetext.IsLine(f.Rule, 200) {
		return nil, "", errs.E(errs.Invalid, "the rule must be one line of at most 200 characters")
	}
	l := listing{Filter: f, org: org, reach: reach}
	l.within, l.tenures, err = s.pastOf(ctx, org, reach)
	if err != nil {
		return nil, "", err
	}
	former, err := s.receivedBefore(ctx, a, org)
	if err != nil {
		return nil, "", err
	}
	l.few = reach.All() != nil && l.within.Within[0].MaxLen() <= 20*s.batch
	all, err = store.Read(ctx, s.DB, func(tx *store.Tx) ([]Alarm, error) { return l.page(ctx, tx, p.After, p.Limit+1) })
	if err != nil {
		return nil, "", err
	}
	if len(all) > p.Limit {
		all = all[:p.Limit]
		next = all[len(all)-1].cursor()
	}
	for i := range all {
		all[i].redactUnless(readings, former)
		if all[i].MutedUntil.Before(cmp.Or(all[i].Cleared, s.now())) {
			all[i].MutedUntil = time.Time{} // it has outlasted its mute
		}
	}
	return all, next, nil
}

func noAlarm(id string) error {
	return errs.E(errs.NotFound, "alarm %.40q not found; keepmq alarm list shows the IDs", id)
}

// Get returns one alarm.
func (s *Service) Get(ctx context.Context, a iam.Actor, org auth.OrgID, id string) (Alarm, error) {
	if id == "" || !safetext.IsLine(id, 100) {
		return Alarm{}, noAlarm(id)
	}
	all, _, err := s.List(ctx, a, org, Filter{Cleared: true, id: strings.ToLower(id)}, iam.Page{Limit: 1})
	if err != nil {
		return Alarm{}, err
	}
	if len(all) == 0 {
		return Alarm{}, noAlarm(id)
	}
	if _, id, byLink := strings.Cut(all[0].AcknowledgedBy, ":contact:"); byLink {
		if c, err := s.Alerts.Contact(ctx, a, org, id); err == nil { // which a customer may not read
			all[0].AcknowledgedBy = strings.TrimSuffix(all[0].AcknowledgedBy, id) + c.Label
		}
	}
	s.AddInputs(ctx, a, org, all)
	return all[0], nil
}
