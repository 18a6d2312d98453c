package broker

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/cluster/rpc"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/quota"
)

func disable(u *user) { u.refused = errs.E(errs.Denied, "disabled") }

// fleet connects n clients of user "u".
func (w *world) fleet(n int) (all []*client) {
	for i := range n {
		all = append(all, w.connect(mqtt.V5, fmt.Sprint(i), nil))
	}
	return all
}

// renewTwo is a Config.RenewSome that answers only part of each batch.
func renewTwo(ctx context.Context, v auth.Verifier, refs []auth.Ref) (answers []Renewal) {
	for _, r := range refs[:2] {
		g, err := v.Renew(ctx, r)
		answers = append(answers, Renewal{g, err})
	}
	return answers
}

func TestBatchesRenewEachClient(t *testing.T) {
	var broken atomic.Bool
	w := start(t, func(c *Config) {
		c.RenewSome = func(ctx context.Context, refs []auth.Ref) ([]Renewal, error) {
			if broken.Load() {
				return nil, errors.New("the link is down")
			}
			return renewTwo(ctx, c.Verifier, refs), nil
		}
	})
	revoked, innocent := w.fleet(3*renewers), []*client{}
	for i := range 2 * renewers {
		innocent = append(innocent, w.connect(mqtt.V5, fmt.Sprint(i), func(p *mqtt.Connect) { as(p, testOrg, "v") }))
	}
	w.dir.mu.Lock()
	disable(w.dir.users[string(testOrg)+"/u"])
	w.dir.mu.Unlock()
	w.b.renew(w.b.allConns())
	for _, c := range revoked {
		c.closed()
	}
	for _, c := range innocent {
		c.ping()
	}
	broken.Store(true)
	w.dir.set(testOrg, "v", func(*user) {})
	for _, c := range innocent {
		c.closed() // in doubt, no
	}
}

// A change that concerns a fleet delays no revocation, and other changes cost the fleet no connection.
func TestRevocationOvertakesASweep(t *testing.T) {
	var asked atomic.Int64
	gone := make(chan struct{})
	w := start(t, func(c *Config) {
		c.RenewSome = func(ctx context.Context, refs []auth.Ref) ([]Renewal, error) {
			asked.Add(2)
			answers := renewTwo(ctx, c.Verifier, refs)
			select {
			case <-gone:
			case <-time.After(renewTimeout): // a slow database
			}
			return answers, nil
		}
	})
	fleet := w.fleet(12 * renewers)
	victim := w.connect(mqtt.V5, "victim", func(p *mqtt.Connect) { as(p, "other1", "u") })
	w.dir.set(testOrg, "u", func(*user) {})
	w.dir.set("other1", "u", disable)
	victim.closed()
	if asked.Load() == int64(len(fleet)) {
		t.Error("the revocation waited for the whole fleet")
	}
	close(gone)
	require.Eventually(t, timeout, "the sweep is over", func() bool { w.b.countChange(); return len(w.b.sweeps) == 0 })
	for _, c := range fleet {
		c.ping()
	}
}

func TestRevokedCrowdIsCleanedUp(t *testing.T) {
	w := start(t, nil)
	fleet := w.fleet(3)
	require.Eventually(t, timeout, "they are polled", func() bool { return w.polled() == len(fleet) })
	w.b.revocations.Take(60*promptRevocations, promptRevocations, quota.Now(), time.Hour) // as after thousands
	w.dir.set(testOrg, "u", disable)
	for _, c := range fleet {
		if code := c.closed(); code != mqtt.AdministrativeAction {
			t.Errorf("code %v", code)
		}
	}
	require.Eventually(t, timeout, "nothing is left of them", func() bool { return w.b.Snapshot().Open == 0 })
}

// countedRenewals counts the questions about single clients.
type countedRenewals struct {
	auth.Verifier
	n atomic.Int64
}

func (v *countedRenewals) Renew(ctx context.Context, r auth.Ref) (*auth.Grant, error) {
	if r.Client != "" {
		v.n.Add(1)
	}
	g, err := v.Verifier.Renew(ctx, r)
	return g, rpc.ErrorOf(err).Err() // as from another node
}

func TestDisabledOrgTakesOneQuestion(t *testing.T) {
	s := newSite(t)
	v := &countedRenewals{Verifier: s.reg.Verifier}
	var logins []*mqtt.Connect
	for i := range renewBatch + 1 {
		d, token, err := s.reg.Devices.CreateDevice(t.Context(), s.admin, records.Device{Org: s.org, Type: "t", ID: fmt.Sprint(i)})
		require.OK(t, err)
		logins = append(logins, hello(mqtt.V5, s.clientID(d.ID), func(p *mqtt.Connect) {
			p.Username, p.Password = mqtt.Some("use-token-auth"), mqtt.Credential(token.Reveal())
		}))
	}
	w := start(t, func(c *Config) { c.Verifier = v })
	var fleet []*client
	for _, p := range logins {
		c, _ := w.try(p)
		fleet = append(fleet, c)
	}
	if w.b.endIfOrgRefused(s.org, w.b.allConns()) {
		t.Fatal("an enabled organisation was disconnected")
	}
	require.OK(t, s.reg.Orgs.SetOrgDisabled(t.Context(), s.admin, s.org, true))
	for _, c := range fleet {
		if code := c.closed(); code != mqtt.NotAuthorized {
			t.Errorf("code %v", code)
		}
	}
	if n := v.n.Load(); n > 0 {
		t.Errorf("%d clients were asked about", n)
	}
}
