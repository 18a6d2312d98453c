package mgmt

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/storage/sealed"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// This file tells managed devices, on device/update, when somebody else has changed their attributes.
//
// The transaction of a change marks the attributes in the device's row. The sender then reads their current values,
// so a crash loses no update, and an older value never follows a newer one.
//
// The protocol has no acknowledgement for these messages. So the marks stay until the device's next manage request,
// after which the values are sent once more. If that request brings metadata that has been replaced, the device has
// missed the update, and its report is ignored. Any other report is a change by the device itself, and is stored.

// attributes is a set of a device's attributes. The values are stored.
type attributes int64

const (
	metadataAttribute attributes = 1 << iota
	infoAttribute
	locationAttribute
)

const (
	// updateExpiry is how long an update waits in a persistent session.
	updateExpiry = time.Hour
	// subscribeTime is how long after a manage request updates are repeated. The Java SDK subscribes only when it has the answer.
	subscribeTime = 2 * time.Second
	// maxReplaced bounds the digests of replaced metadata for one device.
	maxReplaced = 16
)

// pendingUpdates describes the changes that a managed device may not have received.
type pendingUpdates struct {
	changed  attributes // since its last manage request
	replaced string     // digests of its former metadata, the oldest first, separated by spaces
}

// isStale reports whether the metadata of a manage request has been replaced.
func (p pendingUpdates) isStale(metadata json.RawMessage) bool {
	return metadata != nil && slices.Contains(strings.Fields(p.replaced), metadataDigest(string(metadata)))
}

// metadataDigest identifies a JSON object, however its keys are ordered and its values are spelt.
func metadataDigest(metadata string) string {
	var value any
	_ = json.Unmarshal([]byte(metadata), &value) // invalid JSON counts as no metadata
	canonical, _ := json.Marshal(value)          // decoded JSON always marshals
	sum := sha256.Sum256(canonical)
	return hex.EncodeToString(sum[:8])
}

// detailsChanged is a devices.DetailsHook.
func (s *Service) detailsChanged(ctx context.Context, tx *store.Tx, before, after records.Device) error {
	var changed attributes
	replaced := ""
	if before.Metadata != after.Metadata {
		changed |= metadataAttribute
		replaced = metadataDigest(before.Metadata)
	}
	if before.Info != after.Info {
		changed |= infoAttribute
	}
	if changed == 0 {
		return nil
	}
	return s.markChanged(ctx, tx, Name{after.Org, after.Type, after.ID}, changed, replaced)
}

// markChanged schedules sending attributes to a device, if it is managed. replaced is the digest of its former metadata, or "".
func (s *Service) markChanged(ctx context.Context, tx *store.Tx, d Name, changed attributes, replaced string) error {
	m, err := s.readManaged(ctx, tx, d)
	if errs.CodeOf(err) == errs.NotFound {
		return nil
	}
	if err != nil {
		return err
	}
	digests := strings.Fields(m.pending.replaced + " " + replaced)
	if len(digests) > maxReplaced {
		digests = slices.Delete(digests, 1, 2) // a device that was away all the time has the first
	}
	pending := pendingUpdates{changed: m.pending.changed | changed, replaced: strings.Join(digests, " ")}
	return s.scheduleUpdate(ctx, tx, d, pending, changed, s.now())
}

// scheduleUpdate stores pending, and schedules sending the attributes at the given time.
func (s *Service) scheduleUpdate(ctx context.Context, tx *store.Tx, d Name, pending pendingUpdates, send attributes, at time.Time) error {
	const q = `UPDATE managed_device
		SET changed = $4, replaced_metadata = $5, unsent = unsent | $6, update_at = $7, update_version = update_version + 1
		WHERE org = $1 AND type = $2 AND device = $3`
	replaced := sealed.ReplacedMetadata.Arg(pending.replaced, d.Org, d.Type, d.ID) // a digest gives away what can be guessed
	err := sealed.Exec(ctx, tx, q, d.Org, d.Type, d.ID, int64(pending.changed), replaced, int64(send), at.UnixMicro())
	if err != nil {
		return fmt.Errorf("schedule device update: %w", err)
	}
	tx.OnCommit(s.updates.Notify)
	return nil
}

// A dueUpdate is an update that is due to be sent to one device.
type dueUpdate struct {
	device  Name
	unsent  attributes
	at      int64
	version int64
	needsID bool
	fields  []field
	err     error // why it could not be sent
}

// sendUpdates sends the updates that are due, and returns the time until the next check.
func (s *Service) sendUpdates(ctx context.Context) (time.Duration, error) {
	ctx = store.ForAll(ctx)
	for {
		all, wait, err := s.dueUpdates(ctx)
		if err != nil || len(all) == 0 {
			return wait, err
		}
		if err := s.publishUpdates(ctx, all); err != nil {
			return 0, err
		}
		// Commit point: after a crash before this point, the updates are sent again.
		if err := s.noteUpdatesSent(ctx, all); err != nil {
			return 0, err
		}
	}
}

// dueUpdates returns a batch of updates with their values. If there are none, wait is the time until the next.
func (s *Service) dueUpdates(ctx context.Context) (due []dueUpdate, wait time.Duration, err error) {
	wait = sweep
	err = s.DB.View(ctx, func(tx *store.Tx) error {
		const q = `SELECT org, type, device, unsent, update_at, update_version, needs_id FROM managed_device
			WHERE update_at <> 0 ORDER BY update_at LIMIT $1`
		all, err := store.List(ctx, tx, func(x *dueUpdate, row store.Scanner) error {
			return row.Scan(&x.device.Org, &x.device.Type, &x.device.ID, &x.unsent, &x.at, &x.version, &x.needsID)
		}, q, batch)
		if err != nil {
			return err
		}
		for _, x := range all {
			if early := store.FromMicros(x.at).Sub(s.now()); early > 0 {
				wait = min(early, sweep)
				break
			}
			x.fields, x.err = readAttributes(ctx, tx, x.device, x.unsent)
			if x.err != nil && !errors.Is(x.err, sealed.ErrUnreadable) { // one organisation's damaged key must not hold up the others
				return x.err
			}
			due = append(due, x)
		}
		return nil
	})
	return due, wait, errs.While("read device updates", err)
}

// sentLocation is a location as devices get it.
type sentLocation struct {
	Place
	Measured time.Time `json:"measuredDateTime"`
	Updated  time.Time `json:"updatedDateTime"`
}

// readAttributes returns the current values of some attributes.
func readAttributes(ctx context.Context, tx *store.Tx, d Name, wanted attributes) ([]field, error) {
	device, err := records.ReadDevice(ctx, tx, d.Org, d.Type, d.ID)
	if err != nil {
		return nil, err
	}
	var all []field
	if wanted&metadataAttribute != 0 {
		all = append(all, field{"metadata", json.RawMessage(cmp.Or(device.Metadata, "{}"))})
	}
	if wanted&infoAttribute != 0 {
		all = append(all, field{"deviceInfo", device.Info})
	}
	if wanted&locationAttribute == 0 {
		return all, nil
	}
	l, err := readLocation(ctx, tx, d)
	if errs.CodeOf(err) == errs.NotFound { // a hand-over has deleted it
		return all, nil
	}
	if err != nil {
		return nil, err
	}
	return append(all, field{"location", sentLocation{l.Place, sentTime(l.Measured), sentTime(l.Updated)}}), nil
}

// sentTime truncates a time to the precision that the SDKs read.
func sentTime(t time.Time) time.Time { return t.UTC().Truncate(time.Millisecond) }

// publishUpdates sends the updates, and sets the error of each that could not be sent.
func (s *Service) publishUpdates(ctx context.Context, all []dueUpdate) error {
	type result struct {
		i   int
		err error
	}
	results := make(chan result, len(all))
	for i, x := range all {
		done := func(err error) { results <- result{i, err} }
		if len(x.fields) == 0 {
			done(x.err)
			continue
		}
		if err := s.publishUpdate(ctx, x, done); err != nil {
			done(err)
		}
	}
	for range all {
		select {
		case r := <-results:
			all[r.i].err = r.err
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

// publishUpdate sends one update. The Python SDK accepts metadata only from a message without a reqId, and the C SDK crashes on one.
func (s *Service) publishUpdate(ctx context.Context, x dueUpdate, done func(error)) error {
	o := order{D: fields{x.fields}}
	if x.needsID {
		id := newID()
		o.ReqID = id
	}
	body, err := json.Marshal(o)
	if err != nil {
		return fmt.Errorf("encode device update: %w", err)
	}
	return s.send(ctx, x.device, "device/update", body, 1, s.Now().Add(updateExpiry), done)
}

// noteUpdatesSent clears what was sent and postpones the rest, unless a device has changed again since it was read.
func (s *Service) noteUpdatesSent(ctx context.Context, all []dueUpdate) error {
	return s.DB.Update(ctx, func(tx *store.Tx) error {
		const q = `UPDATE managed_device SET unsent = $5, update_at = $6 WHERE org = $1 AND type = $2 AND device = $3 AND update_version = $4`
		for _, x := range all {
			var unsent, at int64
			if x.err != nil {
				s.log.Info("device management: an update could not be sent; trying again", "org", x.device.Org, "device", x.device.target(), "err", x.err)
				unsent, at = int64(x.unsent), s.now().Add(retry).UnixMicro()
			}
			if err := store.Exec(ctx, tx, q, x.device.Org, x.device.Type, x.device.ID, x.version, unsent, at); err != nil {
				return fmt.Errorf("note device updates: %w", err)
			}
		}
		return nil
	})
}
