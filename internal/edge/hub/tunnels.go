package hub

import (
	"cmp"
	"context"
	"crypto/sha256"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"maps"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/safetext"
	"github.com/keepmq/keepmq/internal/edge/tunnel"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/notify/alert"
	"github.com/keepmq/keepmq/internal/storage/sealed"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// The states of a tunnel, in order. It never goes back, so it opens once.
const (
	Waiting = "waiting" // for consent
	Ready   = "ready"
	Open    = "open"
	Closed  = "closed"
)

const (
	consentWithin = time.Hour
	openWithin    = 5 * time.Minute
	maxTunnels    = 16                  // of a device, that are not closed
	listedFor     = 30 * 24 * time.Hour // longer than any certificate lives
)

// A TunnelRequest asks for access to a target behind a device.
type TunnelRequest struct {
	Device      string `json:"device" maxLength:"200" doc:"ID or TYPE:ID."`
	Target      string `json:"target" maxLength:"300" doc:"HOST:PORT, as the device sees it."`
	Seconds     int64  `json:"seconds,omitempty" minimum:"0" doc:"The time limit. 0 or absent: an hour, or the policy's if that is less."`
	Reason      string `json:"reason,omitempty" maxLength:"200"`
	Certificate string `json:"certificate" maxLength:"4096" doc:"PEM of a new self-signed certificate. The device admits its key alone, once."`
}

// A Tunnel is one request for access, and what became of it.
type Tunnel struct {
	ID          string    `json:"id"`
	Device      string    `json:"device"`
	Target      string    `json:"target"`
	Reason      string    `json:"reason,omitempty"`
	Seconds     int64     `json:"seconds"`
	State       string    `json:"state" enum:"waiting,ready,open,closed"`
	RequestedBy string    `json:"requested_by" doc:"As kind:org:id."`
	Requester   string    `json:"requester" doc:"The same, by name."`
	Requested   time.Time `json:"requested"`
	ApprovedBy  string    `json:"approved_by,omitempty"`
	Ends        time.Time `json:"ends" doc:"When it closed, or will if nothing else happens."`
	Ending      string    `json:"ending,omitempty" doc:"Why it closed."`

	device      device
	certificate []byte
}

// Duration returns the time limit as in "1h" or "1m30s".
func (t Tunnel) Duration() string {
	return strings.NewReplacer("h0m0s", "h", "m0s", "m").Replace((time.Duration(t.Seconds) * time.Second).String())
}

const selectTunnels = `SELECT e.org, e.type, e.device, e.id, e.target, e.reason, e.seconds, e.certificate, e.state, e.requested_by, e.requester,
	e.requested_at, e.approved_by, e.ends_at, e.ending FROM edge_tunnel e `

const timeIsUp = "its time is up"

func scanTunnel(t *Tunnel, rows store.Scanner) error {
	err := rows.Scan(&t.device.org, &t.device.typ, &t.device.id, &t.ID, &t.Target, &t.Reason, &t.Seconds, &t.certificate, &t.State, &t.RequestedBy,
		sealed.TunnelRequester.Into(&t.Requester, &t.device.org, &t.ID),
		store.UnixTime(&t.Requested), sealed.TunnelApprover.Into(&t.ApprovedBy, &t.device.org, &t.ID),
		store.UnixTime(&t.Ends), sealed.TunnelEnding.Into(&t.Ending, &t.device.org, &t.ID))
	t.Device = t.device.String()
	if t.State != Closed && !time.Now().Before(t.Ends) {
		t.State, t.Ending = Closed, map[string]string{Waiting: "nobody approved it", Ready: "it was not used", Open: timeIsUp}[t.State]
	}
	return err
}

func (t Tunnel) record(ctx context.Context, tx *store.Tx, a iam.Actor, action string, more map[string]any) error {
	detail := map[string]any{"tunnel": t.ID, "to": t.Target}
	maps.Copy(detail, more)
	return a.Record(ctx, tx, t.device.org, action, t.Device, detail)
}

func parseRequest(q TunnelRequest) (t Tunnel, err error) {
	if t.Target, err = tunnel.ParseTarget(q.Target); err != nil {
		return t, err
	}
	if !oneLine(q.Reason) {
		return t, errs.E(errs.Invalid, "the reason must be one line of at most %d characters", maxLine)
	}
	block, _ := pem.Decode([]byte(q.Certificate))
	c, err := x509.ParseCertificate(cmp.Or(block, new(pem.Block)).Bytes)
	if err != nil || c.IsCA || time.Until(c.NotAfter) < 0 || time.Until(c.NotAfter) > 2*tunnel.MaxTime {
		return t, errs.E(errs.Invalid, "the certificate must be PEM, no CA, and expire within 24 hours; check this computer's clock")
	}
	t.ID, t.certificate, t.Reason = fmt.Sprintf("%.8x", sha256.Sum256(c.RawSubjectPublicKeyInfo)), c.Raw, q.Reason
	return t, nil
}

// Request records a request for a tunnel. If the organisation wants consent, it raises an alert.
func (s *Service) Request(ctx context.Context, a iam.Actor, org auth.OrgID, q TunnelRequest) (Tunnel, error) {
	ctx, d, err := s.find(ctx, a, org, q.Device, rbac.DeviceConnect)
	if err != nil {
		return Tunnel{}, err
	}
	t, err := parseRequest(q)
	if err == nil {
		_, err = s.agentOf(d)
	}
	if err != nil {
		return t, err
	}
	t.device, t.Device, t.RequestedBy, t.Requested = d, d.String(), a.Principal.String(), time.Now().UTC()
	err = s.DB.Update(ctx, func(tx *store.Tx) error {
		p, err := readPolicy(ctx, tx, org)
		if err == nil {
			t.Requester, err = nameOf(ctx, tx, a)
		}
		if err != nil {
			return err
		}
		if t.Seconds = cmp.Or(q.Seconds, min(3600, p.MaxSeconds)); t.Seconds < 0 || t.Seconds > p.MaxSeconds {
			return errs.E(errs.Invalid, "this organisation allows tunnels of at most %s; ask for less time", Tunnel{Seconds: p.MaxSeconds}.Duration())
		}
		t.State, t.Ends = Ready, t.Requested.Add(openWithin)
		if p.Consent {
			t.State, t.Ends = Waiting, t.Requested.Add(consentWithin)
			if err := s.Alerts.Follow(ctx, tx, consentAlert(t), alert.Open); err != nil {
				return err
			}
		}
		if err := insertTunnel(ctx, tx, t); err != nil {
			return err
		}
		return t.record(ctx, tx, a, "tunnel.request", map[string]any{"reason": t.Reason, "seconds": t.Seconds})
	})
	return t, err
}

func insertTunnel(ctx context.Context, tx *store.Tx, t Tunnel) error {
	d, now := t.device, t.Requested.UnixMicro()
	if _, err := tx.ExecContext(ctx, `DELETE FROM edge_tunnel WHERE org = $1 AND ends_at < $2`, d.org, now-listedFor.Microseconds()); err != nil {
		return err
	}
	n, err := store.Value[int](ctx, tx,
		`SELECT COUNT(*) FROM edge_tunnel WHERE`+ofDevice+`AND state <> 'closed' AND ends_at > $4`, d.args(now)...)
	if err != nil {
		return err
	}
	if n >= maxTunnels {
		return errs.E(errs.Conflict, "%s has %d tunnels open or requested; end one with keepmq edge tunnel close", d, n)
	}
	err = sealed.Exec(ctx, tx, `INSERT INTO edge_tunnel (org, type, device, id, target, reason, seconds, certificate, state, requested_by, requester, requested_at, ends_at)
		VALUES ($1, $2, $3, $4, $5, $6, $7, $8, $9, $10, $11, $12, $13)`,
		d.args(t.ID, t.Target, t.Reason, t.Seconds, t.certificate, t.State, t.RequestedBy,
			sealed.TunnelRequester.Arg(t.Requester, d.org, t.ID), now, t.Ends.UnixMicro())...)
	if store.IsUnique(err) {
		return errs.E(errs.Conflict, "this certificate's key has been used; make a new one for each tunnel")
	}
	return err
}

// Tunnels returns the last 200 tunnels to the devices that the actor sees, current ones first.
func (s *Service) Tunnels(ctx context.Context, a iam.Actor, org auth.OrgID) ([]Tunnel, error) {
	return s.tunnels(ctx, a, org, rbac.DeviceRead, ` ORDER BY e.ends_at DESC LIMIT 200`)
}

func (s *Service) tunnels(ctx context.Context, a iam.Actor, org auth.OrgID, p rbac.Permission, rest string, args ...any) ([]Tunnel, error) {
	ctx, reach, err := s.Devices.Reach(ctx, a, org, p, rbac.SomeDevices)
	if err != nil {
		return nil, err
	}
	where, args := reach.Where("d", append([]any{org}, args...))
	shared, args := reach.WhereShared(args) // this also ends an open tunnel when its gateway becomes shared
	where += ` AND NOT ` + shared
	return sealed.List(store.ForOrg(ctx, string(org)), s.DB, scanTunnel, selectTunnels+withDevice+where+rest, args...)
}

// Tunnel returns one tunnel.
func (s *Service) Tunnel(ctx context.Context, a iam.Actor, org auth.OrgID, id string) (Tunnel, error) {
	return s.tunnel(ctx, a, org, id, rbac.DeviceRead, rbac.DeviceConnect)
}

// tunnel returns a tunnel to an actor who has one of the permissions for its device.
func (s *Service) tunnel(ctx context.Context, a iam.Actor, org auth.OrgID, id string, anyOf ...rbac.Permission) (_ Tunnel, err error) {
	var all []Tunnel
	for _, p := range anyOf {
		if all, err = s.tunnels(ctx, a, org, p, ` AND e.id = $2`, safetext.Printable(strings.ToLower(id), 100)); errs.CodeOf(err) != errs.Denied {
			break
		}
	}
	if err != nil {
		return Tunnel{}, err
	}
	if len(all) == 0 {
		return Tunnel{}, errs.E(errs.NotFound, "tunnel %.40q not found; keepmq edge tunnel list shows the IDs", id)
	}
	return all[0], nil
}

// advance changes t from the state from to its new state, and records the change. Of two concurrent callers, only one succeeds.
func (s *Service) advance(ctx context.Context, a iam.Actor, t *Tunnel, from, action string) error {
	return s.DB.Update(store.ForOrg(ctx, string(t.device.org)), func(tx *store.Tx) (err error) {
		if from == Waiting {
			if t.ApprovedBy, err = nameOf(ctx, tx, a); err != nil {
				return err
			}
			if err := s.Alerts.Follow(ctx, tx, consentAlert(*t), alert.Resolved); err != nil {
				return err
			}
		}
		approver, err := sealed.TunnelApprover.Seal(ctx, tx, t.ApprovedBy, t.device.org, t.ID)
		if err != nil {
			return err
		}
		moved, err := store.Column[string](ctx, tx, `UPDATE edge_tunnel SET state = $3, ends_at = $4, approved_by = $5
			WHERE org = $1 AND id = $2 AND state = $6 AND ends_at > $7 RETURNING id`,
			t.device.org, t.ID, t.State, t.Ends.UnixMicro(), approver, from, time.Now().UnixMicro())
		if err != nil {
			return err
		}
		if len(moved) == 0 {
			return errs.E(errs.Conflict, "the tunnel is not %s; keepmq edge tunnel list shows its state", from)
		}
		return t.record(ctx, tx, a, action, nil)
	})
}

// Approve gives the owner's consent to a tunnel that waits for it.
func (s *Service) Approve(ctx context.Context, a iam.Actor, org auth.OrgID, id string) (Tunnel, error) {
	t, err := s.tunnel(ctx, a, org, id, rbac.OrgWrite)
	if err == nil {
		t.State, t.Ends = Ready, time.Now().UTC().Add(openWithin)
		err = s.advance(ctx, a, &t, Waiting, "tunnel.approve")
	}
	return t, err
}

// Revoke denies a request, or closes a tunnel. Whoever may approve or open one may do that.
func (s *Service) Revoke(ctx context.Context, a iam.Actor, org auth.OrgID, id string) error {
	t, err := s.tunnel(ctx, a, org, id, rbac.OrgWrite, rbac.DeviceConnect)
	if err != nil || t.State == Closed {
		return err
	}
	return s.DB.Update(store.ForOrg(ctx, string(org)), func(tx *store.Tx) error {
		name, err := nameOf(ctx, tx, a)
		if err == nil && t.State == Waiting {
			err = s.Alerts.Follow(ctx, tx, consentAlert(t), alert.Resolved)
		}
		if err == nil {
			err = t.close(ctx, tx, "revoked by "+name)
		}
		if err != nil {
			return err
		}
		return t.record(ctx, tx, a, "tunnel.revoke", nil)
	})
}

func (t Tunnel) close(ctx context.Context, tx *store.Tx, why string) error {
	tx.Raise(store.Urgent)
	return sealed.Exec(ctx, tx, `UPDATE edge_tunnel SET state = 'closed', ending = $3, ends_at = $4 WHERE org = $1 AND id = $2 AND state <> 'closed'`,
		t.device.org, t.ID, sealed.TunnelEnding.Arg(why, t.device.org, t.ID), time.Now().UnixMicro())
}
