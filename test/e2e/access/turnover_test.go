package access

import (
	"encoding/json"
	"flag"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/iam/oidc/oidctest"
	"github.com/keepmq/keepmq/internal/iam/profile"
	"github.com/keepmq/keepmq/internal/mqtt"
	"github.com/keepmq/keepmq/test/framework/fixture"
	"github.com/keepmq/keepmq/test/framework/server"
)

var (
	turnoverSeed = flag.Uint64("turnover.seed", 1, "the seed of the first run of TestTurnover")
	turnoverRuns = flag.Uint64("turnover.runs", 2, "how many seeds it tries")
)

const turnoverSteps = 250

// A colleague is a human being, who may have several accounts over time.
type colleague struct {
	name    string
	invited bool     // they do not use single sign-on
	groups  []string // at the provider
	seats   []*seat  // their sessions, the latest last
	decided decisions
}

// decisions are what the owner has decided about a colleague, and has not taken back.
type decisions struct{ removed, suspended, ended, lowered, limited bool }

// ceiling returns the most that a colleague may reach.
func (d decisions) ceiling() reach {
	if d.removed || d.suspended || d.ended {
		return reach{}
	}
	return reach{hall: true, yard: !d.limited, members: !d.lowered}
}

// A seat is one session.
type seat struct {
	*account
	mayHaveEnded bool // the provider has changed since it began
}

// An asset is an API key or a dashboard's link.
type asset struct {
	id       string
	holder   *colleague // nil after a hand-over to the owner
	person   string     // whose rights it runs on
	key      *account   // nil for a link
	address  string     // of a link
	isEnded  bool
	ceiling  reach       // what it may reach at most after a hand-over
	standing *connection // of a key, since it last had access
}

func (a *asset) disconnect() {
	if a.standing != nil {
		a.standing.Close()
		a.standing = nil
	}
}

// A reach is what a credential really gets.
type reach struct{ hall, yard, members bool }

func (r reach) within(o reach) reach {
	return reach{hall: r.hall && o.hall, yard: r.yard && o.yard, members: r.members && o.members}
}

var everything = reach{hall: true, yard: true, members: true}

// A listed is a member, an API key or a link as the API shows it.
type listed struct {
	Person, Key, ID, Role, State, Lapse, Problem string
	Limited, Disabled                            bool
	Permissions                                  []string // of a key; none: all of its role
}

// rights returns what a role and a limit to the hall give.
func (x listed) rights() reach {
	mayRead := len(x.Permissions) == 0 || slices.Contains(x.Permissions, "member:read")
	return reach{hall: true, yard: !x.Limited, members: x.Role != "viewer" && mayRead}
}

// A firm is an organisation on a server without mail, whose staff come and go.
type firm struct {
	*site
	random     *rand.Rand
	directory  *oidctest.Provider
	settings   object      // of its sign-in provider
	board      string      // the path of a dashboard
	publisher  *connection // the owner's
	published  int
	colleagues []*colleague
	assets     []*asset
	trace      []string       // of the steps, for a failure
	happened   map[string]int // so that a run that has tried nothing does not pass
}

// TestTurnover mixes invitations, sign-ins, changes at the provider, edits, removals and returns. After each step:
//
//   - every session, API key, link and MQTT connection reaches exactly what the lists say;
//   - none reaches more than the owner has decided, and nothing that has ended works again;
//   - the organisation has an owner.
//
// A change of the provider also touches exactly those whom its preview has named.
func TestTurnover(t *testing.T) {
	t.Parallel()
	for run := range *turnoverRuns {
		seed := *turnoverSeed + run
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			t.Parallel()
			f := newFirm(t, seed)
			defer func() {
				if t.Failed() {
					t.Log("the last steps:\n" + strings.Join(f.trace[max(0, len(f.trace)-60):], "\n"))
				}
			}()
			for range turnoverSteps {
				f.step()
				f.check()
			}
			if seed > 2 {
				return // any one seed may miss some of these
			}
			for _, event := range []string{"key works", "key is refused", "link opens", "link is closed", "sign-in is refused", "removal"} {
				f.expect(f.happened[event] > 0, "at least once: "+event)
			}
		})
	}
}

func newFirm(t *testing.T, seed uint64) *firm {
	s := &site{t: t, profile: profile.IoT2}
	f := &firm{site: s, random: rand.New(rand.NewPCG(seed, 0)), directory: oidctest.New(t), happened: map[string]int{}}
	dir := t.TempDir()
	ca, config := filepath.Join(dir, "provider.pem"), filepath.Join(dir, "keepmq.yaml")
	require.OK(t, os.WriteFile(ca, []byte(fixture.CertificateOf(f.directory.Server)), 0o600))
	require.OK(t, os.WriteFile(config, fmt.Appendf(nil, "sign_in: {provider_allow: [127.0.0.1/32], provider_ca: %s}\n", ca), 0o600))
	s.Server = server.Start(t, filepath.Join(dir, "data"), "--config", config)
	s.http = &http.Client{
		Transport:     &http.Transport{TLSClientConfig: s.TLS(), MaxIdleConnsPerHost: 4},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	t.Cleanup(s.http.CloseIdleConnections)
	t.Cleanup(func() {
		for _, a := range f.assets {
			a.disconnect()
		}
	})
	s.operator = s.newOperator()
	s.org = s.createOrg()
	s.operator.succeeds("PATCH /limits", object{"org.request_rate": 1_000_000})
	s.operator.succeeds("POST /types", object{"id": "pump"})
	for _, place := range []string{"hall", "yard"} {
		s.operator.succeeds("POST /groups", object{"id": place})
		s.createDevice(place, place, "")
	}
	f.publisher = f.connectKey(s.keyIn(s.operator.succeeds("POST /apps", object{"role": "owner"})))
	t.Cleanup(f.publisher.Close)
	f.board = "/dashboards/" + s.operator.succeeds("POST /dashboards", object{"name": "Pumps", "type": "pump", "sharing": object{"audience": "org"}}).text("id")
	f.settings = object{"issuer": f.directory.URL, "client_id": oidctest.ClientID, "secret": oidctest.Secret, "roles": f.someMapping()}
	s.operator.succeeds("PUT /sign-in-providers/staff", f.settings)
	for _, name := range []string{"ann", "bob", "cat"} {
		f.colleagues = append(f.colleagues, &colleague{name: name, groups: []string{"ops"}})
	}
	f.colleagues = append(f.colleagues, &colleague{name: "dan", invited: true})
	return f
}

// list returns the items of one of the owner's lists.
func (f *firm) list(path string) []listed {
	var page struct{ Items []listed }
	require.OK(f.t, json.Unmarshal([]byte(f.operator.succeeds("GET "+path, nil).body), &page))
	return page.Items
}

// listedReach returns, by person, what the list of members says that each reaches.
func (f *firm) listedReach() map[string]reach {
	all := map[string]reach{}
	for _, m := range f.list("/members") {
		if m.State == "enabled" {
			all[m.Person] = m.rights()
		}
	}
	return all
}

func (a *account) reach() reach {
	return reach{hall: a.sees("pump:hall"), yard: a.sees("pump:yard"), members: a.try("GET /members", nil).ok()}
}

func (f *firm) check() {
	members := f.listedReach()
	f.expect(members[f.operator.person] == everything, "the organisation has its owner")
	for _, c := range f.colleagues {
		c.seats = slices.DeleteFunc(c.seats, func(s *seat) bool { return s.mayHaveEnded && !s.try("GET /api/v1/me", nil).ok() })
		for _, s := range c.seats {
			got := s.reach()
			f.expect(got == members[s.person], fmt.Sprintf("a session of %s reaches %+v, and the list says %+v", c.name, got, members[s.person]))
			f.expect(got == got.within(c.decided.ceiling()), fmt.Sprintf("a session of %s reaches %+v in spite of %+v", c.name, got, c.decided))
		}
	}
	shown := map[string]listed{}
	for _, x := range slices.Concat(f.list("/apps"), f.list(f.board+"/links")) {
		shown[x.Key+x.ID] = x
	}
	for _, a := range f.assets {
		x, isListed := shown[a.id]
		works := isListed && !x.Disabled && x.Lapse == "" && x.Problem == "" && !a.isEnded
		if a.key != nil {
			f.checkKey(a, x, works, members[a.person])
		} else {
			f.checkLink(a, works, members[a.person])
		}
	}
}

// mostOf returns the most that an asset may reach.
func mostOf(a *asset) reach {
	if a.holder != nil {
		return a.holder.decided.ceiling()
	}
	return a.ceiling
}

func (f *firm) checkLink(a *asset, isShownOpen bool, maker reach) {
	nobody := &account{site: f.site}
	opens := f.send(nobody.newRequest(http.MethodGet, a.address, nil)).ok()
	f.expect(opens == isShownOpen, fmt.Sprintf("link %s opens: %v, and the list says %v", a.id, opens, isShownOpen))
	f.expect(!opens || maker.hall && mostOf(a).hall, "link "+a.id+" opens without its maker's rights")
	f.happened[map[bool]string{true: "link opens", false: "link is closed"}[opens]]++
}

func (f *firm) checkKey(a *asset, x listed, isShownWorking bool, owner reach) {
	var want reach
	if isShownWorking {
		want = x.rights().within(owner)
	}
	got := a.key.reach()
	f.expect(got == want, fmt.Sprintf("key %s reaches %+v, and the lists say %+v", a.id, got, want))
	f.expect(a.isEnded || x.Disabled || isShownWorking == owner.hall, fmt.Sprintf("key %s is shown as %+v, and its owner reaches %+v", a.id, x, owner))
	f.expect(got == got.within(mostOf(a)), fmt.Sprintf("key %s reaches %+v, which is more than %+v", a.id, got, mostOf(a)))
	f.happened[map[bool]string{true: "key works", false: "key is refused"}[got.hall]]++

	if a.standing != nil && !want.hall {
		require.Eventually(f.t, timeout, "the end of the connection of "+a.id, func() bool { return a.standing.ask(&mqtt.Pingreq{}) == nil })
		a.disconnect()
		f.expect(f.connectKey(a.key) == nil, "key "+a.id+" connects again")
	}
	if !want.hall {
		return
	}
	if a.standing == nil {
		a.standing = f.connectKey(a.key)
		f.expect(a.standing != nil, "key "+a.id+" connects")
		a.standing.ask(&mqtt.Subscribe{PacketID: 1, Subscriptions: []mqtt.Subscription{{Filter: "iot-2/type/+/id/+/evt/+/fmt/+"}}})
	}
	require.Eventually(f.t, timeout, fmt.Sprintf("key %s gets the yard's events: %v", a.id, want.yard), func() bool {
		return f.getsYard(a.standing) == want.yard
	})
}

// getsYard publishes an event of the yard and then one of the hall, and reports whether the first has arrived before the second.
func (f *firm) getsYard(c *connection) bool {
	f.published++
	yard, hall := fmt.Sprint("yard ", f.published), fmt.Sprint("hall ", f.published)
	f.expect(f.publisher.publishes(topicOf("pump:yard", "evt"), yard) && f.publisher.publishes(topicOf("pump:hall", "evt"), hall), "the owner publishes")
	c.received = nil
	require.Eventually(f.t, timeout, "the hall's event", func() bool {
		f.expect(c.ask(&mqtt.Pingreq{}) != nil, "a key that works stays connected")
		return slices.Contains(c.received, hall)
	})
	return slices.Contains(c.received, yard)
}

// connectKey returns nil if an API key is refused.
func (f *firm) connectKey(key *account) *connection {
	wire, err := fixture.Dial(f.t.Context(), fmt.Sprint("127.0.0.1:", f.MQTTPort), f.TLS(), mqtt.V5)
	require.OK(f.t, err)
	c := &connection{Wire: wire}
	connect := &mqtt.Connect{Version: mqtt.V5, CleanStart: true, KeepAlive: 3600, ClientID: "a:" + f.org + ":" + key.token[:8],
		Username: mqtt.Some(key.key), Password: []byte(key.token)}
	if ack, ok := c.ask(connect).(*mqtt.Connack); !ok || ack.Code != mqtt.Success {
		wire.Close()
		return nil
	}
	return c
}
