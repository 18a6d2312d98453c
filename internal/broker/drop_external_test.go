package broker

import (
	"context"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/sleep"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// slowForExternals takes a second to say that an unregistered client is gone.
type slowForExternals struct{ auth.Verifier }

func (v slowForExternals) Renew(ctx context.Context, r auth.Ref) (*auth.Grant, error) {
	if r.Principal.Kind == auth.External {
		sleep.For(ctx, time.Second)
	}
	return v.Verifier.Renew(ctx, r)
}

func TestAdoptedClientsDoNotDelayOtherChanges(t *testing.T) {
	durably(t, func(c *Config) { c.Verifier = slowForExternals{c.Verifier} }, func(t *testing.T, s *stable) {
		began := time.Now()
		s.b.changed(auth.Change{Principal: auth.Principal{Org: testOrg, Kind: auth.External, ID: "fleet:p1"}})
		if took := time.Since(began); took > 0 {
			t.Errorf("the next change waited for %v", took)
		}
	})
}
