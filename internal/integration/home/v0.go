package home

import (
	"bytes"
	"context"
	"fmt"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam/profile"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// In version 0 a bridge says with one word that it leaves, its leave ID, and its
// devices name that. Clients make it up: it belongs to whoever announces it first,
// for as long as it is announced.

// announces checks that the leave ID of a device is of nobody else.
func (k *Keeper) announces(ctx context.Context, t profile.HomeTopic, m *engine.Message) error {
	if len(m.Payload) == 0 {
		return nil
	}
	a, err := profile.ParseAnnouncement(m.Payload, t.ID)
	if err != nil || a.LeaveID == "" {
		return err
	}
	if own, _ := profile.CheckLeave([]byte(a.LeaveID), m.From.ID); own {
		return nil
	}
	// Devices are announced again and again: what was looked at need not be.
	before, err := k.retained(ctx, m.Org, m.Topic.String())
	if err != nil {
		return err
	}
	if before != nil && before.From == m.From {
		if b, err := profile.ParseAnnouncement(before.Payload, t.ID); err == nil && b.LeaveID == a.LeaveID {
			return nil
		}
	}
	return k.unclaimed(ctx, t.Prefix, a.LeaveID, m)
}

// leaves checks that nobody else is said to leave.
func (k *Keeper) leaves(ctx context.Context, t profile.HomeTopic, m *engine.Message) error {
	own, err := profile.CheckLeave(m.Payload, m.From.ID)
	if err != nil || own {
		return err
	}
	return k.unclaimed(ctx, t.Prefix, string(m.Payload), m)
}

// unclaimed checks that id is neither the leave ID nor the topic of a device that
// another than the publisher of m has announced.
func (k *Keeper) unclaimed(ctx context.Context, prefix, id string, m *engine.Message) error {
	const announce = "announce/"
	f, err := topic.ParseFilter(prefix + announce + "#")
	if err != nil {
		return errs.Wrap(errs.Denied, err, "this is not a topic of a device")
	}
	for other, err := range k.cfg.Engine.Retained(ctx, m.Org, f) {
		if err != nil {
			return errs.Wrap(errs.Unavailable, fmt.Errorf("read announcements: %w", err), "the message cannot be checked now; try again")
		}
		at := strings.TrimPrefix(other.Topic.String(), prefix+announce)
		// Most are of others and say nothing of id: they need not be understood.
		if other.From == m.From || at != id && !bytes.Contains(other.Payload, []byte(id)) && bytes.IndexByte(other.Payload, '\\') < 0 {
			continue
		}
		if a, err := profile.ParseAnnouncement(other.Payload, at); at == id || err == nil && (a.Topic == id || a.LeaveID == id) {
			return errs.E(errs.Denied, "%q belongs to another user's device", id)
		}
	}
	return nil
}
