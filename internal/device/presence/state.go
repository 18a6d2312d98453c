package presence

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/devices"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// A State is whether a client is connected, and what was last.
type State struct {
	Client       string
	Kind         auth.Kind
	Type, Device string // of devices and gateways
	Connected    bool
	Since        time.Time // when it connected last; zero: that is not known
	Until        time.Time // when it was disconnected last; zero: never
	Cause        string    // of that; empty while it is connected
	Reason       string
	Protocol     string
	Address      string
	Log          []Line // the latest first
}

// A Line is one thing that happened to a client.
type Line struct {
	At      time.Time
	Message string
}

const stateColumns = `c.client, c.kind, c.type, c.device, c.connected, c.connected_at, c.disconnected_at, c.cause, c.reason, c.protocol, c.address, c.log`

// there is the condition for what is said about those who still exist, and whom reach
// reaches. Who reaches some devices only has no applications.
func there(reach devices.Reach, args []any) (string, []any) {
	reached, args := reach.Where("d", args)
	is := `EXISTS (SELECT 1` + records.FromDeviceOf("c") + `AND d.uid = c.uid AND ` + reached + `)`
	if reach.All() == nil {
		is = "(c.kind = 3 OR " + is + ")"
	}
	return is, args
}

func (x *State) scan(row store.Scanner) error {
	var kind int64
	var log string
	err := row.Scan(&x.Client, &kind, &x.Type, &x.Device, &x.Connected, store.Time(&x.Since),
		store.Time(&x.Until), &x.Cause, &x.Reason, &x.Protocol, &x.Address, &log)
	x.Kind, x.Log = auth.Kind(kind), readLog(log)
	return err
}

// hideFormerCustomers removes from states what happened before their devices were handed over to reach.
func (s *Service) hideFormerCustomers(ctx context.Context, org auth.OrgID, reach devices.Reach, states []State) error {
	if !reach.Limited() {
		return nil
	}
	lineages, err := s.DeviceRegistry.Lineages(ctx, org)
	if err != nil {
		return outage.Wrap(err)
	}
	for i := range states {
		x := &states[i]
		since := reach.Since(lineages.Handovers(x.Type + ":" + x.Device))
		if !since.IsZero() {
			x.hideBefore(since)
		}
	}
	return nil
}

func (x *State) hideBefore(since time.Time) {
	x.Log = slices.DeleteFunc(x.Log, func(l Line) bool { return l.At.Before(since) })
	if x.Since.Before(since) {
		x.Since, x.Address = time.Time{}, ""
	}
	if x.Until.Before(since) {
		x.Until, x.Cause, x.Reason = time.Time{}, "", ""
	}
}

// A Filter chooses clients. The zero Filter chooses all.
type Filter struct {
	Type, Device string // of devices
	Connected    *bool
	After        time.Time // that connected last after this
}

// where returns the conditions for what f chooses of whom reach reaches, and their
// arguments.
func (f Filter) where(org auth.OrgID, after string, reach devices.Reach) (string, []any) {
	reached, args := there(reach, []any{org, after})
	where := []string{"c.org = $1", "c.client > $2", reached}
	and := func(condition string, v any) {
		args = append(args, v)
		where = append(where, fmt.Sprintf(condition, len(args)))
	}
	if f.Type != "" {
		and("c.type = $%d", f.Type)
	}
	if f.Device != "" {
		and("c.device = $%d", f.Device)
	}
	if f.Connected != nil {
		and("c.connected = $%d", *f.Connected)
	}
	if !f.After.IsZero() {
		and("c.connected_at > $%d", f.After.UnixMicro())
	}
	return strings.Join(where, " AND "), args
}

// Count returns how many clients f chooses, as far as a may see them.
func (s *Service) Count(ctx context.Context, a iam.Actor, org auth.OrgID, f Filter) (n int64, err error) {
	ctx, reach, err := s.DeviceRegistry.Reach(ctx, a, org, rbac.DeviceRead, rbac.SomeDevices)
	if err != nil {
		return 0, err
	}
	where, args := f.where(org, "", reach)
	err = store.Row(ctx, s.DB, `SELECT COUNT(*) FROM client_state c WHERE `+where, args...).Scan(&n)
	return n, outage.Wrap(errs.While("count clients", err))
}

// States lists clients of an organisation by identifier, after the one named after.
// Who reaches some devices only sees those, and no applications: not even as the place
// where the next page begins.
func (s *Service) States(ctx context.Context, a iam.Actor, org auth.OrgID, f Filter, after string, limit int) (all []State, next string, err error) {
	ctx, reach, err := s.DeviceRegistry.Reach(ctx, a, org, rbac.DeviceRead, rbac.SomeDevices)
	if err != nil {
		return nil, "", err
	}
	limit = min(max(limit, 1), 1000)
	where, args := f.where(org, after, reach)
	args = append(args, limit+1)
	q := `SELECT ` + stateColumns + ` FROM client_state c WHERE ` + where + fmt.Sprintf(` ORDER BY c.client LIMIT $%d`, len(args))
	err = outage.Wrap(s.DB.View(ctx, func(tx *store.Tx) error {
		next = ""
		if all, err = store.List(ctx, tx, (*State).scan, q, args...); len(all) > limit {
			all = all[:limit]
			next = all[limit-1].Client
		}
		return err
	}))
	if err != nil {
		return nil, "", err
	}
	return all, next, s.hideFormerCustomers(ctx, org, reach, all)
}

// State returns the state of one client. errs.NotFound: it was never connected, or is
// not there for a.
func (s *Service) State(ctx context.Context, a iam.Actor, org auth.OrgID, client string) (x State, err error) {
	ctx, reach, err := s.DeviceRegistry.Reach(ctx, a, org, rbac.DeviceRead, rbac.SomeDevices)
	if err != nil {
		return x, err
	}
	is, args := there(reach, []any{org, client})
	err = outage.Wrap(s.DB.View(ctx, func(tx *store.Tx) error {
		err := x.scan(tx.QueryRowContext(ctx, `SELECT `+stateColumns+` FROM client_state c WHERE c.org = $1 AND c.client = $2 AND `+is, args...))
		return store.NoRow(err, errs.E(errs.NotFound, "there is no such client, or it was not connected lately"))
	}))
	if err != nil {
		return State{}, err
	}
	one := []State{x}
	if err := s.hideFormerCustomers(ctx, org, reach, one); err != nil {
		return State{}, err
	}
	return one[0], nil
}
