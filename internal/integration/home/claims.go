package home

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam/profile"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// The rules of several users may allow the same root, such as light/#. A device's topics then belong
// to the user who announced them first, for as long as the metadata are retained. A user's own name
// is always open to that user.

// checkClaims refuses a user's metadata that replace or overlap another user's device.
func (k *Keeper) checkClaims(ctx context.Context, t profile.HomeTopic, m *engine.Message) error {
	if m.From.Kind != auth.User || t.Kind != "device" && t.Kind != "announce" {
		return nil
	}
	before, err := k.retained(ctx, m.Org, m.Topic.String())
	if err != nil {
		return err
	}
	if before != nil && before.From == m.From && (len(m.Payload) == 0 || bytes.Equal(before.Payload, m.Payload)) {
		return nil // devices are announced again and again
	}
	if err := k.checkName(ctx, t, m); err != nil {
		return err
	}
	ownName := profile.HomeRoots{m.From.ID}
	claims := slices.DeleteFunc(claimsOf(t.Kind, t.ID, m.Payload), ownName.Cover)
	if len(claims) == 0 {
		return nil
	}
	return k.checkOthers(ctx, t.Prefix+t.Kind+"/", m, func(id string, payload []byte) error {
		if name, found := firstOverlap(claims, claimsOf(t.Kind, id, payload)); found {
			return errs.E(errs.Denied, "%q overlaps the topics of another user's device; choose another topic, or remove that device", topic.Clip(name))
		}
		return nil
	})
}

// checkName refuses a device whose id in the registry is that of another user's device in the other
// version. Both would have one history: device/a.hall and announce/a/hall become a.hall.
func (k *Keeper) checkName(ctx context.Context, t profile.HomeTopic, m *engine.Message) error {
	if len(m.Payload) == 0 {
		return nil
	}
	otherVersion := "announce/"
	if t.Kind == "announce" {
		otherVersion = "device/"
	}
	name := strings.ReplaceAll(t.ID, "/", ".")
	return k.checkOthers(ctx, t.Prefix+otherVersion, m, func(id string, _ []byte) error {
		if strings.ReplaceAll(id, "/", ".") == name {
			return errs.E(errs.Denied, "another user's device is already recorded as %q; choose another id", topic.Clip(name))
		}
		return nil
	})
}

// checkOthers calls check for the metadata that users other than m's sender retain below base, until check fails.
func (k *Keeper) checkOthers(ctx context.Context, base string, m *engine.Message, check func(id string, payload []byte) error) error {
	filter, err := topic.ParseFilter(base + "#")
	if err != nil {
		return errs.Wrap(errs.Denied, err, "this is not a topic of a device")
	}
	for other, err := range k.cfg.Engine.Retained(ctx, m.Org, filter) {
		if err != nil {
			return errs.Wrap(errs.Unavailable, fmt.Errorf("read devices: %w", err), "the message cannot be checked now; try again")
		}
		if other.From == m.From || other.From.Kind != auth.User {
			continue
		}
		if err := check(strings.TrimPrefix(other.Topic.String(), base), other.Payload); err != nil {
			return err
		}
	}
	return nil
}

// claimsOf returns the topics that the metadata on kind/id claim for their device.
func claimsOf(kind, id string, payload []byte) []string {
	if kind == "announce" {
		topics, err := profile.AnnouncedTopics(payload, id)
		if err != nil {
			return []string{id} // as when the announcement is deleted
		}
		return topics
	}
	d, err := profile.ParseHomeDevice(payload)
	if err != nil {
		return nil
	}
	return []string{d.Root}
}

// firstOverlap returns the first claim that is at, below or above a topic that is taken.
func firstOverlap(claims, taken []string) (string, bool) {
	for _, claim := range claims {
		if profile.HomeRoots(taken).Cover(claim) || slices.ContainsFunc(taken, profile.HomeRoots{claim}.Cover) {
			return claim, true
		}
	}
	return "", false
}
