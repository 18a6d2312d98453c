package incident

import (
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/base/timeset"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/ledger"
	"github.com/keepmq/keepmq/internal/iam/members"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/incident/exposure"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
)

var seeds = flag.Uint64("reach.seeds", 2, "how many random histories to compare with brute force")

func pick[T any](r *rand.Rand, from ...T) T { return from[r.IntN(len(from))] }

// A history changes rights at random.
type history struct {
	*world
	*rand.Rand
	logins  map[string]login // by a name for the test
	keys    []login
	ann     iam.Actor
	changes []func() error
}

var someDevices = []string{"sensor:a", "sensor:b", "hub:g"}

func (h *history) rarely() bool { return h.IntN(4) == 0 }

func (h *history) soon() time.Time {
	return pick(h.Rand, time.Time{}, h.Now().Add(time.Duration(h.IntN(8))*time.Hour+30*time.Minute))
}

func (h *history) fleetChanges() {
	r, ctx, org := h.r, h.ctx, h.org
	name := func() records.DeviceName {
		typ, id, _ := strings.Cut(pick(h.Rand, someDevices...), ":")
		return records.DeviceName{Type: typ, ID: id}
	}
	create := func() error {
		for _, d := range someDevices {
			typ, id, _ := strings.Cut(d, ":")
			if l, err := h.device(root, typ, id); err == nil {
				h.logins[d] = l
			}
		}
		return second(r.Devices.CreateGroup(ctx, root, records.Group{Org: org, ID: "g"}))
	}
	role := func() string { return pick(h.Rand, "custom", "manager", "PD_ANALYST_USER", "PD_DEVICE_APP") }
	groups := func() []string {
		return pick(h.Rand, nil, []string{"g"}, []string{"gw_def_res_grp:" + string(org) + ":hub:g"})
	}
	require.Value(r.Devices.CreateDeviceType(ctx, root, records.DeviceType{Org: org, ID: "hub", Class: records.ClassGateway}))
	require.OK(h.t, create())
	h.ann = h.invite(h.admin, org, "manager")
	first := require.Value(h.key(h.ann, "manager"))
	h.keys = []login{first, require.Value(h.key(first.actor(), "PD_STANDARD_APP")), require.Value(h.key(h.admin, "PD_STANDARD_APP"))}
	require.Value(r.Members.PutService(ctx, root, records.Service{Org: org, ID: "robot", Role: "manager"}))
	robot := auth.Principal{Org: org, Kind: auth.Service, ID: "robot"}
	app, token, err := r.Applications.CreateApplication(ctx, h.admin, records.Application{Org: org, Name: "key", Role: "manager", Maker: robot})
	require.OK(h.t, err)
	h.keys = append(h.keys, login{app.Principal(), first.client, token})
	for i, k := range h.keys {
		h.logins[fmt.Sprint("key", i)] = k
	}
	h.changes = append(h.changes, create, create,
		func() error { d := name(); return r.Devices.DeleteDevice(ctx, root, org, d.Type, d.ID) },
		func() error {
			d := name()
			return r.Devices.SetDeviceDisabled(ctx, root, org, d.Type, d.ID, h.rarely())
		},
		func() error {
			return r.Devices.SetDeviceGateway(ctx, root, org, "sensor", pick(h.Rand, "a", "b"), pick(h.Rand, "", "hub:g", "hub:g"))
		},
		func() error {
			return r.Devices.ChangeGroupDevices(ctx, root, org, "g", []records.DeviceName{name()}, nil)
		},
		func() error {
			return r.Devices.ChangeGroupDevices(ctx, root, org, "g", nil, []records.DeviceName{name()})
		},
		func() error { return r.Devices.DeleteGroup(ctx, root, org, "g") },
		func() error {
			return second(r.Members.PutRole(ctx, root, records.Role{Org: org, Name: "custom", Set: rbac.Set(h.Uint64()) & rbac.All}))
		},
		func() error {
			return r.Applications.SetApplicationDisabled(ctx, root, org, pick(h.Rand, h.keys...).who.ID, h.rarely())
		},
		func() error {
			g := groups()
			return r.Applications.SetApplicationRights(ctx, root, records.Application{
				Org:     org,
				Key:     pick(h.Rand, h.keys...).who.ID,
				Role:    role(),
				Limited: g != nil,
				Groups:  g,
			})
		},
		func() error {
			g := groups()
			change := members.MemberChange{Role: new(role()), Limited: new(g != nil), Groups: &g, Expires: new(h.soon())}
			return second(r.Members.SetMember(ctx, root, org, h.ann.Principal.ID, change))
		},
		func() error {
			_, err := r.Members.PutTeam(ctx, root, records.Team{Org: org, ID: "crew", Role: role()})
			if err != nil {
				return err
			}
			return r.Members.ChangeTeamMembers(ctx, root, org, "crew", []string{h.ann.Principal.ID}, nil)
		},
		func() error {
			g := groups()
			return second(r.Members.PutService(ctx, root, records.Service{Org: org, ID: "robot", Role: role(), Limited: g != nil, Groups: g}))
		},
		func() error { return r.Members.SetServiceDisabled(ctx, root, org, "robot", h.rarely()) },
		func() error { return r.Members.DeleteTeam(ctx, root, org, "crew") },
		func() error { return r.People.SetPersonDisabled(ctx, root, h.ann.Principal.ID, h.rarely()) },
		func() error {
			target := pick(h.Rand, "device:sensor:a", "gateway:hub:g", exposure.Name(first.who), exposure.Name(h.ann.Principal))
			l := pick(h.Rand, records.Lock{Org: org, Kind: "principal", Target: target}, records.Lock{Org: org, Kind: "type", Target: "sensor"},
				records.Lock{Kind: "principal", Target: exposure.Name(h.ann.Principal)})
			l.Reason, l.Expires = "test", h.soon()
			return second(r.Locks.CreateLock(ctx, root, l))
		},
		func() error {
			for _, l := range append(require.Value(r.Locks.Locks(ctx, root, org)), require.Value(r.Locks.Locks(ctx, root, ""))...) {
				require.OK(h.t, r.Locks.DeleteLock(ctx, root, l.Org, l.ID))
			}
			return nil
		})
}

func (h *history) userChanges() {
	r, ctx := h.r, h.ctx
	org := require.Value(r.Orgs.CreateOrg(ctx, root, records.Org{Profile: "plain"})).ID
	u, token, err := r.Users.CreateUser(ctx, root, records.User{Org: org, Name: "lamp"})
	require.OK(h.t, err)
	h.logins["lamp"] = login{u.Principal(), "lamp", token}
	rules := func() (all []records.Rule) {
		for range h.IntN(6) {
			all = append(all, records.Rule{
				Action: pick(h.Rand, "publish", "receive"),
				Filter: pick(h.Rand, "#", "a/#", "+/b", "a/+", "a/b", "%u/#", "+/%c"),
				Deny:   h.IntN(3) == 0,
			})
		}
		return all
	}
	h.changes = append(h.changes,
		func() error { return r.Users.SetUserRules(ctx, root, org, "lamp", rules()) },
		func() error { return r.Users.SetOrgRules(ctx, root, org, rules()) },
		func() error { return r.Users.SetUserDisabled(ctx, root, org, "lamp", h.rarely()) },
		func() error { return r.Orgs.SetOrgDisabled(ctx, root, org, h.rarely()) })
}

// An attempt is what the live system answered at one moment.
type attempt struct {
	at           time.Time
	action, what string
	allowed      bool
}

// tryAll asks the code that guards the broker and the API about every client, topic and permission.
func (h *history) tryAll(into map[auth.Principal][]attempt) {
	topics := []string{"a", "a/b", "a/c", "x/b", "lamp/1", "a/lamp"}
	for _, d := range someDevices {
		for _, rest := range []string{"evt/e/fmt/json", "cmd/c/fmt/json", "mon"} {
			topics = append(topics, "iot-2/type/"+strings.Replace(d, ":", "/id/", 1)+"/"+rest)
		}
	}
	at := h.Now().Add(time.Minute)
	for _, l := range h.logins {
		g := h.connect(l)
		for _, name := range topics {
			for _, action := range []auth.Action{auth.Publish, auth.Receive} {
				into[l.who] = append(into[l.who], attempt{at, action.String(), name, g != nil && g.Allow(action, require.Value(topic.ParseName(name))) == nil})
			}
		}
	}
	for _, a := range []iam.Actor{h.ann, h.keys[0].actor(), h.keys[1].actor()} {
		who, p := a.Principal, pick(h.Rand, rbac.DeviceRead, rbac.DeviceWrite, rbac.AuditRead, rbac.EventReceive)
		who.Org = h.org
		into[who] = append(into[who], attempt{at, "use", p.String(), h.r.Access.May(h.ctx, a, h.org, p, rbac.SomeDevices) == nil})
	}
}

func (a attempt) allowedBy(r ledger.Right) bool {
	matches := func(filter string) bool {
		return require.Value(topic.ParseFilter(filter)).Match(require.Value(topic.ParseName(a.what)))
	}
	return r.Action == a.action && slices.ContainsFunc(r.When, func(p timeset.Period) bool { return !a.at.Before(p.From) && a.at.Before(p.Until) }) &&
		matches(r.What) && !slices.ContainsFunc(r.Except, matches)
}

func TestRightsMatchBruteForce(t *testing.T) {
	t.Parallel()
	for seed := range *seeds {
		h := &history{world: start(t), Rand: rand.New(rand.NewPCG(seed, 1)), logins: map[string]login{}}
		h.fleetChanges()
		h.userChanges()
		attempts, began := map[auth.Principal][]attempt{}, h.Now()
		for range 60 {
			for range 3 {
				if err := pick(h.Rand, h.changes...)(); err != nil && errs.CodeOf(err) == errs.Unavailable {
					t.Fatal(err) // other errors are ordinary refusals
				}
			}
			h.tryAll(attempts)
			h.ahead += time.Hour
		}
		allowed := map[auth.Kind]bool{}
		for _, since := range []time.Time{began, began.Add(time.Duration(h.IntN(59)) * time.Hour)} {
			for who, all := range attempts {
				could := require.Value(h.Reach.Explain(h.ctx, root, who.Org, exposure.Name(who), since, time.Time{})).Orgs[0].Credentials[0].Could
				for _, a := range all {
					allowed[who.Kind] = allowed[who.Kind] || a.allowed
					if got := slices.ContainsFunc(could, a.allowedBy); got != (a.allowed && a.at.After(since)) {
						t.Fatalf("seed %d: reach says %v for %v %+v", seed, got, who, a)
					}
				}
			}
		}
		if seed == 0 && slices.Contains(slices.Collect(maps.Values(allowed)), false) {
			t.Errorf("some kinds of clients were never allowed anything: %v", allowed)
		}
	}
}

func TestRightsFromBeforeTheLedger(t *testing.T) {
	t.Parallel()
	w := start(t)
	w.sql(`DELETE FROM rights_fact`)
	w.ahead = time.Hour
	require.OK(t, w.r.Ledger.RecordRights(w.ctx))
	o := require.Value(w.Reach.Explain(w.ctx, w.admin, w.org, "sensor-1", time.Time{}, time.Time{})).Orgs[0]
	if len(o.Credentials[0].Could) == 0 || len(o.Gaps) != 2 || !strings.HasPrefix(o.Gaps[0], "Rights before") {
		t.Errorf("%+v", o)
	}
}
