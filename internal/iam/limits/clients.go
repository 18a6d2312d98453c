package limits

import (
	"context"
	"fmt"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/quota"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// A Client is an API key, MQTT user or bridge, with its individual limits. The limits are stored in the row of
// the key or user, and so are deleted with it.
type Client struct {
	Principal auth.Principal
	Bridge    string // the bridge's name, if it is the API key of one
	Limits    quota.Limits
}

// Name returns the name by which an owner knows the client. The kind is application, user or bridge.
func (c Client) Name() (kind, name string) {
	if c.Bridge != "" {
		return "bridge", c.Bridge
	}
	return c.Principal.Kind.String(), c.Principal.ID
}

// ScanRow reads the value from a row of clientRows.
func (c *Client) ScanRow(row store.Scanner) error {
	var kind string
	var queueFull int64
	if err := row.Scan(&c.Principal.Org, &kind, &c.Principal.ID, &c.Bridge, &queueFull); err != nil {
		return err
	}
	c.Principal.Kind = auth.User
	if kind == auth.Application.String() {
		c.Principal.Kind = auth.Application
	}
	c.Limits = quota.Limits{}.With(quota.ClientQueueFull, queueFull)
	return nil
}

// clientRows selects all API keys and MQTT users of the organisation $1.
const clientRows = `SELECT org, kind, id, bridge, queue_full FROM (
	SELECT a.org, 'application' AS kind, a.key AS id, COALESCE(b.name, '') AS bridge, a.queue_full
		FROM application a LEFT JOIN bridge b ON b.org = a.org AND b.key = a.key WHERE a.org = $1
	UNION ALL SELECT org, 'user', name, '', queue_full FROM mqtt_user WHERE org = $1) c`

// OfBridge completes a bridge's own limits. A bridge's session lasts as long as the installation allows. So a short
// expiry, which is meant for abandoned sessions, does not discard the queued messages of a bridge that is down or paused.
func OfBridge(own quota.Limits) quota.Limits {
	_, longest := quota.ClientSessionExpiry.Range()
	return own.With(quota.ClientSessionExpiry, longest)
}

// Own returns the limits that c does not inherit.
func (c Client) Own() quota.Limits {
	if c.Bridge != "" {
		return OfBridge(c.Limits)
	}
	return c.Limits
}

// hasOwnLimits reports whether limits can be set for p alone.
func hasOwnLimits(p auth.Principal) bool { return p.Kind == auth.Application || p.Kind == auth.User }

func readClient(ctx context.Context, tx *store.Tx, p auth.Principal) (Client, error) {
	row := tx.QueryRowContext(ctx, clientRows+` WHERE kind = $2 AND id = $3`, p.Org, p.Kind.String(), p.ID)
	return iam.One[Client](row, errs.E(errs.NotFound, "%s %q not found", p.Kind, iam.Clip(p.ID)))
}

// ClientLimits returns the limits that are set for one client, its group and its organisation. The caller has
// checked that the actor may see the client.
func (r *Service) ClientLimits(ctx context.Context, a iam.Actor, p auth.Principal) (Limits, error) {
	l, err := r.shownLimits(ctx, a, iam.LimitKey{Org: p.Org, Type: p.LimitGroup()})
	if err != nil || !hasOwnLimits(p) {
		return l, err
	}
	c, err := store.Read(iam.ForOrg(ctx, p.Org), r.core, func(tx *store.Tx) (Client, error) { return readClient(ctx, tx, p) })
	l.Own = c.Own()
	return l, err
}

// SetClientLimits sets the policy for the full queues of one API key or MQTT user. A nil value makes the client follow its
// organisation again. Since the policy refuse can stop any publisher, the actor needs the permission for the whole organisation.
func (r *Service) SetClientLimits(ctx context.Context, a iam.Actor, p auth.Principal, change map[string]any) error {
	ctx, _, err := r.access.Permit(ctx, a, p.Org, rbac.LimitWrite, rbac.WholeOrg)
	if err != nil {
		return err
	}
	if !hasOwnLimits(p) {
		return errs.E(errs.Invalid, "only an API key, an MQTT user or a bridge has limits of its own; set those of a device for its type")
	}
	for name := range change {
		if l, ok := quota.Named(name); ok && l != quota.ClientQueueFull {
			return errs.E(errs.Invalid, "%s: only client.queue_full can be set for one client; set this for the organisation or for all applications", name)
		}
	}
	update := `UPDATE mqtt_user SET queue_full = $3 WHERE org = $1 AND name = $2`
	if p.Kind == auth.Application {
		update = `UPDATE application SET queue_full = $3 WHERE org = $1 AND key = $2`
	}
	return r.core.Change(ctx, a, func(tx *store.Tx) (iam.Effect, error) {
		c, err := readClient(ctx, tx, p)
		if err != nil {
			return iam.Effect{}, err
		}
		after, err := c.Limits.Change(change)
		if err != nil {
			return iam.Effect{}, err
		}
		if err := store.Exec(ctx, tx, update, p.Org, p.ID, after.Get(quota.ClientQueueFull)); err != nil {
			return iam.Effect{}, fmt.Errorf("set the limits of a client: %w", err)
		}
		kind, name := c.Name()
		return iam.Effect{
			Org: p.Org, Action: kind + ".limits", Target: name,
			Detail:   map[string]any{"limits": after.Map(), "before": c.Limits.Map()},
			Affected: []auth.Principal{p},
			Limits:   &iam.LimitKey{Org: p.Org, Type: p.LimitGroup()},
		}, nil
	})
}

// Clients lists the API keys, MQTT users and bridges that have limits of their own. It needs access to all
// devices, like the list of queues, which names the same clients.
func (r *Service) Clients(ctx context.Context, a iam.Actor, org auth.OrgID, p iam.Page) ([]Client, string, error) {
	ctx, _, err := r.access.Permit(ctx, a, org, rbac.LimitRead, rbac.WholeOrg)
	if err != nil {
		return nil, "", err
	}
	if err := r.access.May(ctx, a, org, rbac.DeviceRead, rbac.WholeOrg); err != nil {
		return nil, "", err
	}
	size, err := p.Size()
	if err != nil {
		return nil, "", err
	}
	after, err := p.Position("client limits", 2)
	if err != nil {
		return nil, "", err
	}
	const q = clientRows + ` WHERE queue_full <> 0 AND (kind, id) > ($2, $3) ORDER BY kind, id LIMIT $4`
	all, err := iam.List[Client](ctx, r.core, q, org, after[0], after[1], size+1)
	if err != nil {
		return nil, "", err
	}
	all, next := iam.Cut(all, size, func(c Client) string { return iam.Cursor("client limits", c.Principal.Kind.String(), c.Principal.ID) })
	return all, next, nil
}

// Exceptions returns the clients whose sessions do not follow their group: those with limits of their
// own, and all bridges. It checks no permission.
func (r *Service) Exceptions(ctx context.Context, org auth.OrgID) ([]Client, error) {
	return iam.List[Client](iam.ForOrg(ctx, org), r.core, clientRows+` WHERE queue_full <> 0 OR bridge <> ''`, org)
}

// Client returns the individual limits of p. It checks no permission.
func (r *Service) Client(ctx context.Context, p auth.Principal) (Client, error) {
	if !hasOwnLimits(p) {
		return Client{Principal: p}, nil
	}
	return store.Read(iam.ForOrg(ctx, p.Org), r.core, func(tx *store.Tx) (Client, error) { return readClient(ctx, tx, p) })
}
