package keys

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/registry"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/notify/alert"
	"github.com/keepmq/keepmq/internal/operations/keys/keyservice"
	"github.com/keepmq/keepmq/internal/pki/ca"
	"github.com/keepmq/keepmq/internal/storage/audit"
	"github.com/keepmq/keepmq/internal/storage/keyring"
	"github.com/keepmq/keepmq/internal/storage/store"
	"github.com/keepmq/keepmq/internal/storage/store/dbtest"
)

func TestMain(m *testing.M) { os.Exit(dbtest.Main(m)) }

// A pair is two nodes with one database. The second fails at the step that fault names.
type pair struct {
	*Service
	t        *testing.T
	registry *registry.Registry
	first    registry.BootstrapResult
	admin    iam.Actor
	dirs     [2]string
	second   *keyring.Master
	fault    string
	steps    []string
	standby  func() error // AwaitStandby; nil: there is none
}

var credential = keyring.Protection{Kind: keyring.Systemd, Name: "key"}

func newPair(t *testing.T) *pair {
	ctx, log := t.Context(), slog.New(slog.DiscardHandler)
	p := &pair{t: t, dirs: [2]string{t.TempDir(), t.TempDir()}}
	db := dbtest.Open(t, p.dirs[0])
	ring, err := keyring.OpenWith(ctx, keyring.NewMaster(p.dirs[0], keyservice.Services{}), db)
	require.OK(t, err)
	_, err = audit.Open(ctx, db, ring)
	require.OK(t, err)
	authority, err := ca.Open(ctx, db, ring)
	require.OK(t, err)
	r := registry.New(registry.Config{DB: db, Ring: ring, Issuer: authority, Log: log})
	p.registry = r
	p.first, err = r.Bootstrap(ctx)
	require.OK(t, err)
	p.admin = iam.Actor{Principal: auth.Principal{Kind: auth.Person, ID: p.first.Administrator.ID}, Admin: true}
	shared, err := ring.Master().Share()
	require.OK(t, err)
	p.second = keyring.NewMaster(p.dirs[1], keyservice.Services{})
	require.OK(t, p.second.Install(ctx, shared))
	alerts := alert.New(alert.Config{DB: db, Ring: ring, Access: r.Access, Members: r.Members, People: r.People, Log: log})
	p.Service = New(Config{DB: db, Ring: ring, Log: log, MayTakeKeys: r.People.MayTakeKeys, Access: r.Access, Alerts: alerts, Topology: p})
	return p
}

func giveCredential(t *testing.T) {
	dir := t.TempDir()
	require.OK(t, os.WriteFile(filepath.Join(dir, credential.Name), []byte(strings.Repeat("k", 32)), 0o600))
	t.Setenv("CREDENTIALS_DIRECTORY", dir)
}

// step fails if it is the fault. A step that comes a second time is called "… again".
func (p *pair) step(name string) error {
	if slices.Contains(p.steps, name) {
		name += " again"
	}
	p.steps = append(p.steps, name)
	if name == p.fault {
		return errors.New("injected")
	}
	return nil
}

func (p *pair) Nodes() []Node {
	return []Node{{"node 1", p.Ring.Master()}, {"node 2", faulty{p.second, p}}}
}

func (p *pair) HoldNodes() (func(), error) { return func() {}, p.step("hold") }

func (p *pair) Refresh(context.Context, auth.OrgID) error { return p.step("refresh") }

func (p *pair) HasStandby() bool { return p.standby != nil }

func (p *pair) AwaitStandby(context.Context) error {
	if p.standby == nil {
		return nil
	}
	return p.standby()
}

type faulty struct {
	*keyring.Master
	p *pair
}

func (f faulty) Try(ctx context.Context, p *keyring.Protection) error {
	return errors.Join(f.p.step("try"), f.Master.Try(ctx, p))
}

func (f faulty) Apply(ctx context.Context, u keyring.Update) error {
	if err := f.p.step("write"); err != nil {
		return err
	}
	return errors.Join(f.Master.Apply(ctx, u), f.p.step("confirm"))
}

func (p *pair) count(query string) (n int) {
	require.OK(p.t, p.DB.View(store.ForAll(p.t.Context()), func(tx *store.Tx) error { return tx.QueryRowContext(p.t.Context(), query).Scan(&n) }))
	return n
}

// checkRestart seals a message, and checks that either node could take over and open all so far.
func (p *pair) checkRestart(sealed *[][]byte) {
	ctx := p.t.Context()
	s, err := p.Ring.Sealer(ctx, p.first.Org.ID)
	require.OK(p.t, err)
	*sealed = append(*sealed, s.Seal(nil, []byte("text"), nil))
	for _, dir := range p.dirs {
		ring, err := keyring.OpenWith(ctx, keyring.NewMaster(dir, keyservice.Services{}), p.DB)
		require.OK(p.t, err)
		s, err := ring.Sealer(ctx, p.first.Org.ID)
		require.OK(p.t, err)
		for _, message := range *sealed {
			_, err := s.Open(nil, message, nil)
			require.OK(p.t, err)
		}
	}
}

func TestFaultAtEachStepLosesNothing(t *testing.T) {
	giveCredential(t)
	for _, c := range []struct {
		fault, says, problem string
		generations          int
	}{
		{"try", "nothing was changed: node 2: injected", "", 1},
		{"refresh", "nothing was changed", "", 1},
		{"hold", "not rotated", "", 1},
		{"BEFORE INSERT ON audit_search WHEN NEW.action = 'encryption.protect'", "not rotated", "", 1},
		{"write", "not rotated", "node 2: its master key is protected by file permissions only", 1},
		{"confirm", "not rotated", "a rotation has not finished", 1},
		{"BEFORE UPDATE ON data_key WHEN NEW.name <> 'installation'", "did not finish", "a rotation has not finished", 1},
		{"BEFORE INSERT ON audit_search WHEN NEW.action = 'encryption.rotate'", "did not finish", "a rotation has not finished", 1},
		{"refresh again", "may still use the old ones", "", 2},
	} {
		t.Run(c.fault, func(t *testing.T) {
			p, inDatabase := newPair(t), strings.HasPrefix(c.fault, "BEFORE")
			var sealed [][]byte
			p.checkRestart(&sealed)
			p.fault = c.fault
			if inDatabase {
				dbtest.Break(t, p.DB, c.fault)
			}
			if _, err := p.Protect(t.Context(), p.admin, credential); !strings.Contains(errs.Message(err), c.says) {
				t.Fatalf("got %v, want %q", err, c.says)
			}
			p.fault = ""
			if inDatabase {
				dbtest.Mend(t, p.DB)
			}
			p.checkRestart(&sealed)
			s, err := p.Status(t.Context(), p.admin)
			require.OK(t, err)
			problems := strings.Join(s.Problems, "\n")
			if s.Generations != c.generations || !strings.Contains(problems, c.problem) || (problems == "") != (c.problem == "") {
				t.Errorf("after the fault: %+v", s)
			}

			s, err = p.Protect(t.Context(), p.admin, credential)
			require.OK(t, err)
			p.checkRestart(&sealed)
			recorded := p.count(`SELECT COUNT(*) FROM audit_search WHERE action = 'encryption.rotate'`)
			if len(s.Problems) > 0 || s.Protection != credential || recorded != c.generations {
				t.Errorf("after the second attempt: %+v, with %d rotations in the audit log", s, recorded)
			}
		})
	}
}

func TestRotationNeverRemovesAProtection(t *testing.T) {
	giveCredential(t)
	p := newPair(t)
	u, _, err := p.second.NewUpdate(&credential) // the leader has missed this
	require.OK(t, err)
	require.OK(t, p.second.Apply(t.Context(), u))
	_, err = p.Rotate(t.Context(), p.admin)
	require.OK(t, err)
	if got, err := keyring.ReadProtection(p.dirs[1]); got != credential {
		t.Errorf("%v, %v", got, err)
	}
}

func TestWhoMayManageKeys(t *testing.T) {
	p, ctx := newPair(t), t.Context()
	org := p.first.Org.ID
	owner := p.admin
	owner.Admin = false
	reader := owner
	reader.Scoped, reader.Scope = true, rbac.All.Without(rbac.OrgWrite)
	adminsApp := p.admin
	adminsApp.Scoped, adminsApp.Scope = true, rbac.All
	stranger := iam.Actor{Principal: auth.Principal{Kind: auth.Person, ID: "stranger"}}
	for name, c := range map[string]struct {
		actor iam.Actor
		want  [4]bool // sees the organisation's key, rotates it, rotates all, protects
	}{
		"administrator":               {p.admin, [4]bool{true, true, true, true}},
		"administrator's application": {adminsApp, [4]bool{true, true, false, false}},
		"owner":                       {owner, [4]bool{true, true, false, false}},
		"reader":                      {reader, [4]bool{true, false, false, false}},
		"stranger":                    {stranger, [4]bool{}},
	} {
		_, sees := p.OrgStatus(ctx, c.actor, org)
		_, rotates := p.RotateOrg(ctx, c.actor, org)
		_, rotatesAll := p.Rotate(ctx, c.actor)
		_, protects := p.Protect(ctx, c.actor, keyring.Protection{Kind: keyring.File})
		if got := [4]bool{sees == nil, rotates == nil, rotatesAll == nil, protects == nil}; got != c.want {
			t.Errorf("%s: %v, want %v: %v", name, got, c.want, errors.Join(sees, rotates, rotatesAll, protects))
		}
	}
	if _, err := p.Status(ctx, owner); errs.CodeOf(err) != errs.Denied {
		t.Errorf("an owner asks for the server's status: %v", err)
	}
}

func TestLostKeyServiceRaisesAnAlert(t *testing.T) {
	dbtest.OnlySQLite(t, "a network connection cannot be used with synctest's clock")
	giveCredential(t)
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(30 * 365 * 24 * time.Hour) // the certificate authority refuses the year 2000
		p := newPair(t)
		_, err := p.Protect(t.Context(), p.admin, credential)
		require.OK(t, err)
		go p.Run(t.Context())
		alertsAfter := func(d time.Duration) int {
			time.Sleep(d)
			synctest.Wait()
			return p.count(`SELECT COUNT(*) FROM alert WHERE rule = 'encryption.locked'`)
		}
		healthy := alertsAfter(3 * watchEvery)
		require.OK(t, os.RemoveAll(os.Getenv("CREDENTIALS_DIRECTORY")))
		if got := [3]int{healthy, alertsAfter(watchEvery), alertsAfter(watchEvery)}; got != [3]int{0, 0, 1} {
			t.Errorf("alerts while it works, after one failure and after two: %v", got)
		}
	})
}

// A standby whose database stops at any wait opens all messages, also later ones. See openbao/openbao#3379.
func TestStandbyGetsKeysBeforeTheirData(t *testing.T) {
	p := newPair(t)
	ctx, org := t.Context(), p.first.Org.ID
	sealerOf := func(ring *keyring.Ring) *keyring.Sealer {
		s, err := ring.Sealer(ctx, org)
		require.OK(t, err)
		return s
	}
	replicate := func() *keyring.Sealer {
		ring, err := keyring.OpenWith(ctx, keyring.NewMaster(p.dirs[1], keyservice.Services{}), p.DB)
		require.OK(t, err)
		return sealerOf(ring)
	}
	opensNew := func(s *keyring.Sealer) bool {
		_, err := s.Open(nil, sealerOf(p.Ring).Seal(nil, []byte("text"), nil), nil)
		return err == nil
	}
	rotateAll := func() error {
		_, err := p.Rotate(ctx, p.admin)
		return err
	}
	rotateOrg := func() error {
		_, err := p.RotateOrg(ctx, p.admin, org)
		return err
	}
	var sealed [][]byte
	for i, c := range []struct {
		rotate         func() error
		waits          int // that succeed
		rotated, fails bool
	}{
		{rotateOrg, 2, true, false}, {rotateOrg, 1, false, true}, {rotateOrg, 0, false, true},
		{rotateAll, 3, true, false}, {rotateAll, 2, true, true}, {rotateAll, 1, false, true}, {rotateAll, 0, false, true},
	} {
		before := replicate()
		standby, waits := before, 0
		p.standby = func() error {
			waits++
			if waits > 1 && !opensNew(standby) { // in case 0, the primary's Sealer is made here, from a staged key
				t.Errorf("case %d: a key is in use before the standby has it", i)
			}
			if waits > c.waits {
				return errors.New("the standby is away")
			}
			standby = replicate()
			return nil
		}
		err := c.rotate()
		if (err != nil) != c.fails || !opensNew(standby) || opensNew(before) == c.rotated {
			t.Errorf("case %d: %v; the standby opens new messages: %v; the old key does: %v", i, err, opensNew(standby), opensNew(before))
		}
		p.checkRestart(&sealed)
	}
}
