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

// rootOwners caches whose devices have which topics, so that a value needs no read.
type rootOwners struct {
	reading chan struct{} // holds a value while the fields below are used, so that one read serves all who wait
	read    time.Time
	claims  valueClaims
}

// valueClaims has the topics of the devices that users have described, each with the home's prefix.
type valueClaims struct {
	owners map[string]auth.Principal // by the topic at and below which a device has its values
	orders map[string]bool           // the setTopics of version 0
}

// isValue reports whether a guarded message is below the root of a device. In version 0, that is any topic without another meaning.
func isValue(m *engine.Message) bool {
	t, err := profile.ParseHomeTopic(m.Org, m.Topic)
	if err != nil {
		return m.From.Kind == auth.User
	}
	return t.Kind == "current"
}

// checkValue refuses a value for a device of another user. Values may precede their device's metadata.
func (k *Keeper) checkValue(ctx context.Context, m *engine.Message) error {
	name := m.Topic.String()
	ofDevice, v1 := strings.CutPrefix(strings.TrimPrefix(name, string(m.Org)+"/"), "current/")
	if m.From.Kind != auth.User || (profile.HomeRoots{m.From.ID}).Cover(ofDevice) {
		return nil
	}
	claims, err := k.claimsIn(ctx, m.Org)
	if err != nil {
		return errs.Wrap(errs.Unavailable, fmt.Errorf("read devices: %w", err), "the message cannot be checked now; try again")
	}
	if !v1 && (strings.HasSuffix(name, "/set") || claims.orders[name]) {
		return nil // version 0 has orders among the values, and a bridge may give them
	}
	root, isOwn := "", false
	for level := range strings.SplitSeq(name, "/") {
		root += level
		owner, taken := claims.owners[root]
		if taken && owner != m.From {
			return errs.E(errs.Denied, "%q is the root of another user's device", topic.Clip(root))
		}
		isOwn = isOwn || taken
		root += "/"
	}
	if v1 || isOwn {
		return nil
	}
	roots, err := k.cfg.Roots(ctx, m.From) // it reads the database, so it comes last
	if err == nil && !roots.Cover(name) && !roots.Cover(ofDevice) {
		return errs.E(errs.Denied, "this is not a device or provider topic")
	}
	return err
}

// claimsIn returns the claims in a home. The caller must not change the result.
func (k *Keeper) claimsIn(ctx context.Context, org auth.OrgID) (valueClaims, error) {
	entry, _ := k.owners.LoadOrStore(org, &rootOwners{reading: make(chan struct{}, 1)})
	cached := entry.(*rootOwners)
	select {
	case cached.reading <- struct{}{}:
		defer func() { <-cached.reading }()
	case <-ctx.Done():
		return valueClaims{}, ctx.Err()
	}
	if time.Since(cached.read) < ownersTTL {
		return cached.claims, nil
	}
	claims := valueClaims{owners: map[string]auth.Principal{}, orders: map[string]bool{}}
	prefix := string(org) + "/"
	for _, text := range []string{"device/+", "announce/#", prefix + "device/+", prefix + "announce/#"} {
		filter, err := topic.ParseFilter(text)
		if err != nil {
			return valueClaims{}, err
		}
		for m, err := range k.cfg.Engine.Retained(ctx, org, filter) {
			if err != nil {
				return valueClaims{}, err
			}
			claims.add(m)
		}
	}
	cached.read, cached.claims = time.Now(), claims
	return claims, nil
}

// add notes the topics that a device's metadata claim.
func (c valueClaims) add(m *engine.Message) {
	t, err := profile.ParseHomeTopic(m.Org, m.Topic)
	if err != nil || m.From.Kind != auth.User {
		return
	}
	base := t.Prefix + "current/"
	if t.Kind == "announce" {
		base = t.Prefix
		orders, _ := profile.AnnouncedOrders(m.Payload) // it was checked when it was published
		for _, name := range orders {
			c.orders[base+name] = true
		}
	}
	for _, root := range claimsOf(t.Kind, t.ID, m.Payload) {
		c.owners[base+root] = m.From
	}
}
