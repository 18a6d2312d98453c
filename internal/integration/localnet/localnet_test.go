package localnet

import (
	"context"
	"net/netip"
	"os"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/iam/iamtest"
	"github.com/keepmq/keepmq/internal/storage/store/dbtest"
)

// These tests only compare addresses. None of them connects to one.

func TestMain(m *testing.M) { os.Exit(dbtest.Main(m)) }

// start returns the Service of a server that has just started with some ranges in its configuration.
func start(t *testing.T, w *iamtest.World, inFile ...netip.Prefix) *Service {
	s := New(Config{DB: w.File, People: w.People, List: &List{InFile: inFile}, Changed: func(context.Context) {}})
	require.OK(t, s.Load(t.Context()))
	return s
}

func (s *Service) allows(address string) bool {
	return s.cfg.List.Guard().Check(netip.MustParseAddr(address)) == nil
}

func TestAllowAndWithdraw(t *testing.T) {
	t.Parallel()
	w, ctx := iamtest.NewWorld(t), t.Context()
	s := start(t, w)
	guard, restarts := s.cfg.List.Guard(), 0
	s.cfg.Changed = func(context.Context) { restarts++ }
	require.OK(t, s.Allow(ctx, w.Admin, " 192.168.1.77/24 "))
	if guard.Check(netip.MustParseAddr("192.168.1.20")) != nil || s.allows("192.168.2.20") {
		t.Error("an earlier guard does not allow exactly the range")
	}
	if !start(t, w).allows("192.168.1.20") {
		t.Error("the range is lost at the next start")
	}
	if err := s.Withdraw(ctx, w.Admin, "192.168.1.0/24"); err != nil || s.allows("192.168.1.20") || restarts != 2 {
		t.Errorf("after withdrawing: %v, and %d restarts of the routes", err, restarts)
	}
}

func TestOnlyAdministratorsDecide(t *testing.T) {
	t.Parallel()
	w, ctx := iamtest.NewWorld(t), t.Context()
	s, owner := start(t, w), w.Admin
	owner.Admin = false
	require.OK(t, s.Allow(ctx, w.Admin, "10.0.0.1"))
	_, statusErr := s.Status(ctx, owner)
	for _, err := range []error{statusErr, s.Allow(ctx, owner, "10.0.0.2"), s.Withdraw(ctx, owner, "10.0.0.1/32")} {
		if errs.CodeOf(err) != errs.Denied {
			t.Errorf("an owner gets %v", err)
		}
	}
}

func TestConfigurationDecides(t *testing.T) {
	t.Parallel()
	w, ctx := iamtest.NewWorld(t), t.Context()
	require.OK(t, start(t, w).Allow(ctx, w.Admin, "10.0.0.1"))
	s := start(t, w, netip.MustParsePrefix("10.9.0.0/16"))
	if err := s.Allow(ctx, w.Admin, "10.0.0.2"); errs.CodeOf(err) != errs.Conflict || s.allows("10.0.0.1") || !s.allows("10.9.0.1") {
		t.Errorf("the configuration does not decide alone: %v", err)
	}
	if remedy := RemedyFor(s.cfg.List.Guard(), netip.MustParseAddr("10.0.0.2")); !strings.Contains(remedy, `{allow: ["10.0.0.2/32"]}`) {
		t.Errorf("the remedy is %q", remedy)
	}
}

func TestOnlyPrivateRanges(t *testing.T) {
	t.Parallel()
	for _, text := range []string{
		"", "db.example.com", "0.0.0.0/0", "::/0", "10.0.0.0/7", "127.0.0.1", "::1", "169.254.0.0/16", "fe80::1", "fd12::1%eth0",
		"::ffff:127.0.0.1", "::ffff:10.0.0.0/104", "64:ff9b::/96", "100.64.0.0/10", "fd00::/8", "198.51.100.1",
	} {
		if network, err := parse(text); errs.CodeOf(err) != errs.Invalid {
			t.Errorf("%q is read as %v, %v", text, network, err)
		}
	}
	for text, want := range map[string]string{"10.1.2.3": "10.1.2.3/32", "172.16.0.0/12": "172.16.0.0/12", "fd12::5/64": "fd12::/64"} {
		if network, err := parse(text); err != nil || network.String() != want {
			t.Errorf("%q is read as %v, %v", text, network, err)
		}
	}
	guard := new(List).Guard()
	for address, want := range map[string]string{"192.168.1.20": Page, "::ffff:10.0.0.1": Page, "127.0.0.1": "routes.allow"} {
		if remedy := Remedy(guard, netip.MustParseAddr(address)); !strings.Contains(remedy, want) {
			t.Errorf("the remedy for %s is %q", address, remedy)
		}
	}
}
