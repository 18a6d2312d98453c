package mgmt

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/storage/sealed"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// A Managed is a device that has said that it is managed.
type Managed struct {
	Supports []string  // DeviceActions, FirmwareActions and bundles
	Dormant  time.Time // when it is managed no more unless it says so again; zero: never
	Active   time.Time // when it has said something last, up to an hour late
	Firmware Firmware

	named   string // the fwVersion that it has sent last
	needsID bool   // it cannot take a message without a reqId
	pending pendingUpdates
}

// Managed returns the managed device d. errs.NotFound: it is not managed.
func (s *Service) Managed(ctx context.Context, a iam.Actor, d Name) (m Managed, err error) {
	err = s.view(ctx, a, d, func(ctx context.Context, tx *store.Tx) (err error) {
		m, err = s.readManaged(ctx, tx, d)
		return err
	})
	return m, err
}

func notManaged(d Name) error {
	return errs.E(errs.NotFound, "device %q of type %q is not managed", d.ID, d.Type)
}

func (s *Service) readManaged(ctx context.Context, tx *store.Tx, d Name) (m Managed, err error) {
	var supports, firmware string
	var dormant, active int64
	const q = `SELECT supports, dormant_at, active_at, firmware, named_version, needs_id, changed, replaced_metadata FROM managed_device
		WHERE org = $1 AND type = $2 AND device = $3 AND (dormant_at = 0 OR dormant_at > $4)`
	replaced := sealed.ReplacedMetadata.Into(&m.pending.replaced, d.Org, d.Type, d.ID)
	err = sealed.QueryRow(ctx, tx, q, d.Org, d.Type, d.ID, s.Now().UnixMicro()).
		Scan(&supports, &dormant, &active, &firmware, &m.named, &m.needsID, &m.pending.changed, replaced)
	if err != nil {
		return m, store.NoRow(err, notManaged(d))
	}
	m.Supports, m.Active = strings.Fields(supports), store.FromMicros(active)
	if dormant != 0 {
		m.Dormant = store.FromMicros(dormant)
	}
	return m, errs.While("read firmware", json.Unmarshal([]byte(firmware), &m.Firmware))
}

func writeManaged(ctx context.Context, tx *store.Tx, d Name, m Managed) error {
	firmware, err := json.Marshal(m.Firmware)
	if err != nil {
		return fmt.Errorf("encode firmware: %w", err)
	}
	var dormant int64
	if !m.Dormant.IsZero() {
		dormant = m.Dormant.UnixMicro()
	}
	const q = `INSERT INTO managed_device (org, type, device, supports, dormant_at, active_at, firmware, named_version, needs_id)
		VALUES ($1, $2, $3, $4, $5, $6, $7, $8, $9)
		ON CONFLICT (org, type, device) DO UPDATE SET supports = excluded.supports, dormant_at = excluded.dormant_at,
			active_at = excluded.active_at, firmware = excluded.firmware, named_version = excluded.named_version, needs_id = excluded.needs_id`
	_, err = tx.ExecContext(ctx, q, d.Org, d.Type, d.ID, strings.Join(m.Supports, " "), dormant, m.Active.UnixMicro(), string(firmware), m.named, m.needsID)
	return errs.While("write managed device", err)
}

// An ask is a target as it is stored, with what belongs to it.
type ask struct {
	target
	request    string
	action     string
	parameters []Parameter
	id         string // of what it was asked last
	sends      int
	sent       int64
	send       int64 // when it is to be sent; 0: it was
}

// readAsks returns what a device is to do, the oldest first.
func readAsks(ctx context.Context, tx *store.Tx, d Name) (all []ask, err error) {
	const q = `SELECT t.request, t.status, t.message, t.stage, t.reached, t.asked, t.sends, t.sent_at, t.send_at, r.action, r.parameters
		FROM management_target t JOIN management_request r ON r.org = t.org AND r.id = t.request
		WHERE t.org = $1 AND t.type = $2 AND t.device = $3 AND t.status = 1 ORDER BY t.request`
	return store.List(ctx, tx, func(x *ask, row store.Scanner) error {
		var parameters string
		if err := row.Scan(&x.request, &x.status, &x.message, &x.stage, &x.reached, &x.id, &x.sends, &x.sent, &x.send, &x.action, &parameters); err != nil {
			return err
		}
		x.kind = kinds[x.action]
		return json.Unmarshal([]byte(parameters), &x.parameters)
	}, q, d.Org, d.Type, d.ID)
}

// patience is how long what is sent to a device waits for it to come back. Only after
// that the same is sent again, so that a device is not told twice to restart.
const patience = 15 * time.Second

// advance stores how far x has come, and what is to be sent next.
func (s *Service) advance(ctx context.Context, tx *store.Tx, by iam.Actor, d Name, before, x ask) error {
	if x.target == before.target {
		return nil
	}
	now := s.now()
	switch {
	case (x.ask || x.again) && x.sends >= maxSends && x.status == Running:
		x.status, x.message, x.send = Failed, "the device was asked too often", 0
	case x.ask:
		id := newID()
		x.id, x.sent, x.send = id, 0, now.UnixMicro()
	case x.again:
		x.send = max(now.UnixMicro(), x.sent+patience.Microseconds())
	case x.status != Running, x.stage == working:
		x.send = 0 // it has heard what it was asked
	}
	const q = `UPDATE management_target SET status = $5, message = $6, stage = $7, reached = $8, asked = $9, sent_at = $10, send_at = $11, updated_at = $12
		WHERE org = $1 AND request = $2 AND type = $3 AND device = $4`
	_, err := tx.ExecContext(ctx, q, d.Org, x.request, d.Type, d.ID, int(x.status), x.message, int(x.stage), x.reached, x.id, x.sent, x.send, now.UnixMicro())
	if err != nil {
		return fmt.Errorf("write progress: %w", err)
	}
	tx.OnCommit(s.kick)
	if x.status == Running {
		return nil
	}
	return by.Record(ctx, tx, d.Org, "request.result", d.target(),
		map[string]any{"request": x.request, "action": x.action, "status": x.status.String(), "message": x.message})
}

// isFromC reports whether the supports of a manage request come from the C SDK, which alone writes 1 and 0 for true and false.
func isFromC(supports map[string]any) bool {
	_, isNumber := supports[DeviceActions].(float64)
	return isNumber
}

func supportsOf(said map[string]any) ([]string, error) {
	var all []string
	for name, is := range said {
		if is != true && is != 1.0 {
			continue
		}
		if len(name) > 36 || name == "" || strings.ContainsFunc(name, func(c rune) bool { return unicode.IsSpace(c) || !unicode.IsPrint(c) }) {
			return nil, errs.E(errs.Invalid, "supports has a name that no bundle can have")
		}
		all = append(all, name)
	}
	if len(all) > maxBundles+2 {
		return nil, errs.E(errs.Invalid, "supports has too many names")
	}
	slices.Sort(all)
	return all, nil
}
