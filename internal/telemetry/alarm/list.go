package alarm

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/nameset"
	"github.com/keepmq/keepmq/internal/base/safetext"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// A Filter selects alarms.
type Filter struct {
	Cleared bool     // cleared alarms too
	Sources []string // only those of these devices, as TYPE:ID or ID, or topics; none: all

	id string
}

// isCleared sorts standing alarms first.
const isCleared = `CASE WHEN cleared_at = 0 THEN 0 ELSE 1 END`

// cursor returns where the page after a begins.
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

// where returns the condition for a page, and args with its own arguments appended.
func (f Filter) where(after string, args []any) (string, []any, error) {
	arg := func(v any) string {
		args = append(args, v)
		return "$" + strconv.Itoa(len(args))
	}
	all := []string{"org = $1"}
	if !f.Cleared {
		all = append(all, "cleared_at = 0")
	}
	if f.id != "" {
		all = append(all, "id = "+arg(f.id))
	}
	var sources []string
	for _, source := range f.Sources {
		if !safetext.IsLine(source, 200) {
			return "", nil, errs.E(errs.Invalid, "the device must be one line of at most 200 characters")
		}
		p := arg(source)
		sources = append(sources, "source = "+p)
		if auth.CheckDeviceID("", source) == nil {
			sources = append(sources, "source IN ("+records.DeviceNames+"AND d.id = "+p+")")
		}
	}
	if sources != nil {
		all = append(all, "("+strings.Join(sources, " OR ")+")")
	}
	if after != "" {
		cleared, raised, id, err := parseCursor(after)
		if err != nil {
			return "", nil, err
		}
		all = append(all, fmt.Sprintf("(%[1]s > %[2]d OR %[1]s = %[2]d AND (raised_at < %[3]s OR raised_at = %[3]s AND id < %[4]s))",
			isCleared, cleared, arg(raised), arg(id)))
	}
	return strings.Join(all, " AND "), args, nil
}

// List returns a page of the standing alarms and then, if asked, the cleared ones, each
// newest first. A caller who is limited to resource groups gets those of the devices in them.
func (s *Service) List(ctx context.Context, a iam.Actor, org auth.OrgID, f Filter, p iam.Page) (all []Alarm, next string, err error) {
	ctx, reach, err := s.Devices.Reach(ctx, a, org, rbac.AlertRead, rbac.SomeDevices)
	if err != nil {
		return nil, "", err
	}
	readings, err := s.receivable(ctx, a, org)
	if err != nil {
		return nil, "", err
	}
	within, args := withinReach(reach, org, p.Limit+1)
	where, args, err := f.where(p.After, args)
	if err != nil {
		return nil, "", err
	}
	all, err = s.selectAlarms(ctx, where+` AND `+within+` ORDER BY `+isCleared+`, raised_at DESC, id DESC LIMIT $2`, args...)
	if err != nil {
		return nil, "", err
	}
	if len(all) > p.Limit {
		all = all[:p.Limit]
		next = all[len(all)-1].cursor()
	}
	for i := range all {
		all[i].redact(readings)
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
	return all[0], nil
}

// Standing returns the alarms that have not cleared, each as its source, a space and its rule. It checks no permission.
func (s *Service) Standing(ctx context.Context, org auth.OrgID) (nameset.Set, error) {
	const q = `SELECT source || ' ' || rule FROM alarm WHERE org = $1 AND cleared_at = 0 AND source NOT LIKE '% %'`
	names, err := store.Column[string](iam.ForOrg(ctx, org), s.DB, q, org)
	return nameset.Of(names...), err
}
