package broker

import (
	"context"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/sleep"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// slowForExistence takes a second to say that a principal is gone.
type slowForExistence struct{ auth.Verifier }

func (v slowForExistence) Renew(ctx context.Context, r auth.Ref) (*auth.Grant, error) {
	if r.Credential == "" {
		sleep.For(ctx, time.Second)
	}
	return v.Verifier.Renew(ctx, r)
}

// The next change may revoke a credential, or give a right that the next message needs.
func TestDeletionsDoNotDelayOtherChanges(t *testing.T) {
	durably(t, func(c *Config) { c.Verifier = slowForExistence{c.Verifier} }, func(t *testing.T, s *stable) {
		for _, kind := range []auth.Kind{auth.External, auth.Device} {
			began := time.Now()
			s.b.changed(auth.Change{Principal: auth.Principal{Org: testOrg, Kind: kind, ID: "fleet:p1"}})
			if took := time.Since(began); took > 0 {
				t.Errorf("the next change waited for %v after a %v", took, kind)
			}
		}
	})
}
