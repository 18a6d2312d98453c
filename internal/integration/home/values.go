package home

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam/profile"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// ownersTTL is how long the owners of a home's roots are cached. Admitted metadata invalidate the cache at once,
// so it only bounds how long a restore or another leader's changes go unnoticed.
const ownersTTL = 10 * time.Second

// rootOwners caches whose devices have which roots, so that a value needs no read.
type rootOwners struct {
	reading chan struct{} // holds a value while the fields below are used, so that one read serves all who wait
	read    time.Time
	prefix  string
	byRoot  map[string]auth.Principal
}

// checkValue refuses a value in version 1 for a device of another user. Values may precede their device's metadata.
func (k *Keeper) checkValue(ctx context.Context, t profile.HomeTopic, m *engine.Message) error {
	if m.From.Kind != auth.User || (profile.HomeRoots{m.From.ID}).Cover(t.ID) {
		return nil
	}
	owners, err := k.ownersOf(ctx, m.Org, t.Prefix)
	if err != nil {
		return errs.Wrap(errs.Unavailable, fmt.Errorf("read devices: %w", err), "the message cannot be checked now; try again")
	}
	root := ""
	for level := range strings.SplitSeq(t.ID, "/") {
		root += level
		if owner, taken := owners[root]; taken && owner != m.From {
			return errs.E(errs.Denied, "%q is the root of another user's device", topic.Clip(root))
		}
		root += "/"
	}
	return nil
}

// ownersOf returns the users whose devices have roots in a home. The caller must not change the result.
func (k *Keeper) ownersOf(ctx context.Context, org auth.OrgID, prefix string) (map[string]auth.Principal, error) {
	entry, _ := k.owners.LoadOrStore(org, &rootOwners{reading: make(chan struct{}, 1)})
	cached := entry.(*rootOwners)
	select {
	case cached.reading <- struct{}{}:
		defer func() { <-cached.reading }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	if cached.prefix == prefix && time.Since(cached.read) < ownersTTL {
		return cached.byRoot, nil
	}
	filter, err := topic.ParseFilter(prefix + "device/+")
	if err != nil {
		return nil, err
	}
	byRoot := map[string]auth.Principal{}
	for m, err := range k.cfg.Engine.Retained(ctx, org, filter) {
		if err != nil {
			return nil, err
		}
		if d, err := profile.ParseHomeDevice(m.Payload); err == nil && m.From.Kind == auth.User {
			byRoot[d.Root] = m.From
		}
	}
	cached.read, cached.prefix, cached.byRoot = time.Now(), prefix, byRoot
	return byRoot, nil
}
