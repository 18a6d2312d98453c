package command

import (
	"context"
	"slices"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/device/downlink"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/keyring"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// A Status is what has become of a command. The values are stored.
type Status string

// The statuses. A late acknowledgement or reply still corrects Expired and Cancelled.
const (
	Queued    Status = "queued"
	Sent      Status = "sent"      // with QoS 0, which a device does not acknowledge
	Delivered Status = "delivered" // the device has acknowledged it
	Succeeded Status = "succeeded"
	Failed    Status = "failed"
	Expired   Status = "expired"
	Cancelled Status = "cancelled"
	Running   Status = "running" // only of a management request
)

const (
	reasonExpired     = "it was never sent: the device was unreachable, had no matching subscription, or had not acknowledged an earlier command"
	reasonUnconfirmed = "it was sent but not acknowledged, so it may have arrived"
	reasonRestored    = "it was restored from a backup, and may have arrived before that; send it again if it is still wanted"
)

// A Command is one command to one device.
type Command struct {
	ID      string
	Device  downlink.Device
	Name    string
	Format  string // json, text or bin
	Payload []byte
	Sender  string // as auth.Principal.String
	// Management says that it is a request of device management, which has the same ID.
	Management bool

	Status   Status
	Reason   string
	CanReply bool // the device has a topic for a reply
	Replied  bool
	Reply    []byte

	Created, Expires, Updated time.Time
	Delivered                 time.Time // zero: the device has not confirmed it
}

// A row is a command as it is stored. Its Payload and Reply are sealed.
type row struct {
	Command
	seq    int64
	rights string // the JSON of a sender
	sends  int
}

const rowColumns = `org, id, type, device, seq, name, format, status, reason, sender, rights, can_reply, sends,
	created_at, expires_at, delivered_at, updated_at, payload, reply`

func (r *row) fields() []any {
	return []any{
		&r.Device.Org, &r.ID, &r.Device.Type, &r.Device.ID, &r.seq, &r.Name, &r.Format, &r.Status, &r.Reason, &r.Sender, &r.rights, &r.CanReply, &r.sends,
		store.Time(&r.Created), store.Time(&r.Expires), store.Time(&r.Delivered), store.Time(&r.Updated), &r.Payload, &r.Reply,
	}
}

// readRows returns the commands that the rest of a query selects. A queued one that can no longer be
// sent has the status that sweep will store for it.
func (s *Service) readRows(ctx context.Context, tx *store.Tx, rest string, args ...any) ([]row, error) {
	rows, err := store.Collect(ctx, tx, (*row).fields, `SELECT `+rowColumns+` FROM device_command WHERE `+rest, args...)
	if err != nil {
		return nil, errs.While("read commands", err)
	}
	for i := range rows {
		r := &rows[i]
		r.Replied = len(r.Reply) > 0
		restored := s.cfg.Restored(r.Device.Org)
		switch {
		case r.Status != Queued:
		case !r.Created.After(restored):
			r.Status, r.Reason, r.Updated = Cancelled, reasonRestored, restored
		case !r.Expires.After(s.now()):
			r.Status, r.Updated = Expired, r.Expires
		}
	}
	return rows, nil
}

func (s *Service) readRow(ctx context.Context, tx *store.Tx, org auth.OrgID, id string) (row, error) {
	rows, err := s.readRows(ctx, tx, `org = $1 AND id = $2`, org, id)
	if err != nil {
		return row{}, err
	}
	if len(rows) == 0 {
		return row{}, noCommand(id)
	}
	return rows[0], nil
}

func (s *Service) updateRow(ctx context.Context, tx *store.Tx, r *row) error {
	r.Updated = s.now()
	const q = `UPDATE device_command SET status = $3, reason = $4, sends = $5, delivered_at = $6, updated_at = $7, reply = $8, size = $9,
		can_reply = $10 WHERE org = $1 AND id = $2`
	_, err := tx.ExecContext(ctx, q, r.Device.Org, r.ID, string(r.Status), r.Reason, r.sends, store.MicrosOrZero(r.Delivered), r.Updated.UnixMicro(),
		iam.OrNull(r.Reply), len(r.Payload)+len(r.Reply), r.CanReply)
	return errs.While("update command", err)
}

func noCommand(id string) error { return errs.E(errs.NotFound, "command %q not found", iam.Clip(id)) }

// sealedAs returns the additional data that binds a sealed part to its command.
func sealedAs(part, id string) []byte { return []byte("command " + part + " " + id) }

// open returns the command as callers see it.
func (r row) open(sealer *keyring.Sealer) (Command, error) {
	c := r.Command
	var err error
	c.Payload, err = sealer.Open(nil, r.Payload, sealedAs("payload", r.ID))
	if err != nil {
		return Command{}, errs.While("open a command's payload", err)
	}
	if r.Replied {
		c.Reply, err = sealer.Open(nil, r.Reply, sealedAs("reply", r.ID))
		if err != nil {
			return Command{}, errs.While("open a command's reply", err)
		}
	}
	switch {
	case r.Replied && r.Status == Failed:
		c.Reason = joinReasons(failureOf(c.Reply), r.Reason)
	case r.sends > 0 && (r.Status == Expired || r.Status == Cancelled):
		c.Reason = joinReasons(r.Reason, reasonUnconfirmed)
	case r.Status == Expired:
		c.Reason = reasonExpired
	case r.Status == Queued && r.sends > 0:
		c.Reason = "it was sent, and is not yet acknowledged"
	}
	return c, nil
}

func joinReasons(first, second string) string {
	if first == "" || second == "" {
		return first + second
	}
	return first + "; " + second
}

// A sender is whose rights a command needs when it is sent, with what limited them in the request.
type sender struct {
	Principal auth.Principal `json:"principal"`
	Verified  bool           `json:"verified,omitempty"`
	Provider  string         `json:"provider,omitempty"`
	Within    auth.OrgID     `json:"within,omitempty"`
	Scoped    bool           `json:"scoped,omitempty"`
	Scope     []string       `json:"scope,omitempty"`
}

func senderOf(a iam.Actor) sender {
	return sender{Principal: a.Principal, Verified: a.Verified, Provider: a.Provider, Within: a.Within, Scoped: a.Scoped, Scope: a.Scope.Names()}
}

func (x sender) actor() iam.Actor {
	a := iam.Actor{Principal: x.Principal, Verified: x.Verified, Provider: x.Provider, Within: x.Within, Scoped: x.Scoped, Unattended: true}
	if slices.Contains(x.Scope, rbac.CommandPublish.String()) {
		a.Scope = rbac.Of(rbac.CommandPublish)
	}
	return a
}
