package access

import (
	"bufio"
	"context"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/iam/profile"
	"github.com/keepmq/keepmq/internal/iam/rbac"
)

// An account is a person and an API key with the same rights, and all that they have seen.
type account struct {
	site   *site
	name   string
	rights rbac.Held
	custom bool // its role was made to find one marker, and may lack what pages need

	person, email string
	bearer        string // of the operator, for the API
	cookie        *http.Cookie
	key, token    string // of everybody else

	mqtt   *mqttClient // nil for the operator
	mailed bool        // it gets alerts by e-mail
	hook   string      // the path of its webhook; empty: it has none

	mu   sync.Mutex        // guards seen
	seen map[string]string // content by place

	closeStream func() // set by openStream
}

// newAccounts returns an account for each built-in role, the owner first, and one for each
// role that is limited to the hall. For each marker, it adds the strongest role that may
// not see it.
func (s *site) newAccounts() []*account {
	var all []*account
	made := map[rbac.Set]bool{}
	add := func(role string, set rbac.Set) {
		made[set] = true
		all = append(all, s.newAccount(role, role, rbac.Rights{Set: set}))
	}
	for _, r := range rbac.Roles() {
		if made[r.Set] || r.Name == rbac.Support || r.Name == rbac.SupportData {
			continue // checkOperator has the support roles
		}
		add(r.Name, r.Set)
		if s.profile == profile.IoT2 || r.Name == rbac.Owner {
			all = append(all, s.newAccount(r.Name+" in the hall", r.Name, hallOnly(r.Set)))
		}
	}
	roles := map[rbac.Set]string{}
	for _, m := range s.markers {
		for _, p := range m.needs {
			set := rbac.All.Without(p) &^ m.also
			if set == 0 || made[set] {
				continue
			}
			roles[set] = fmt.Sprintf("no-%s-%d", strings.ReplaceAll(p.String(), ":", "-"), len(roles))
			s.operator.call(http.MethodPut, s.path("/roles/"+roles[set]), object{"permissions": set.Names()}, nil)
			add(roles[set], set)
			all[len(all)-1].custom = true
		}
	}
	// The role that the manual gives as an example.
	shift := rbac.Of(rbac.OrgRead, rbac.DeviceRead, rbac.EventReceive, rbac.AlertRead, rbac.AlertWrite)
	s.operator.call(http.MethodPut, s.path("/roles/night-shift"), object{"permissions": shift.Names()}, nil)
	return append(all, s.newAccount("night-shift", "night-shift", hallOnly(shift)), s.newMixedAccount())
}

func hallOnly(set rbac.Set) rbac.Rights {
	return rbac.Rights{Set: set, Limited: true, Groups: []string{"hall"}}
}

var shownKey = regexp.MustCompile(`<code>(a-[a-z0-9]+-[a-z0-9]{10})</code>(?s:.*?)<code>([A-Za-z0-9]{32})</code>`)

// makeOwnKey replaces the key that the operator made by one that follows the person's rights.
func (a *account) makeOwnKey() {
	page := a.submit("/keys/new", url.Values{"org": {a.site.org}, "name": {"own"}, "role": {rbac.Owner}, "days": {"0"}})
	shown := shownKey.FindStringSubmatch(page.body)
	if shown == nil {
		a.site.t.Fatalf("no key on the page: %d %s", page.status, page.body)
	}
	a.key, a.token = shown[1], shown[2]
}

// newMixedAccount returns an auditor of the whole organisation, whom a team gives the
// readings of the hall alone.
func (s *site) newMixedAccount() *account {
	auditor, _ := rbac.Builtin("auditor")
	analyst, _ := rbac.Builtin("PD_ANALYST_USER")
	a := s.newAccount("an auditor in a team", rbac.Owner, rbac.Rights{})
	a.makeOwnKey()

	var members struct {
		Items []struct{ Person, Name string }
	}
	s.operator.call(http.MethodGet, s.path("/members"), nil, &members)
	for _, m := range members.Items {
		if m.Name == a.name {
			a.person = m.Person
		}
	}
	s.operator.call(http.MethodPatch, s.path("/members/"+a.person), object{"role": auditor.Name}, nil)
	s.operator.call(http.MethodPut, s.path("/teams/crew"), object{"role": analyst.Name, "limited": true, "groups": []string{"hall"}}, nil)
	s.operator.call(http.MethodPatch, s.path("/teams/crew/members"), object{"add": []string{a.person}}, nil)
	a.rights = rbac.Held{{Set: auditor.Set}, hallOnly(analyst.Set)}
	return a
}

func (s *site) newAccount(name, role string, rights rbac.Rights) *account {
	a := &account{site: s}
	a.become(name, rights)
	a.email = strings.ToLower(strings.ReplaceAll(name, " ", "-")) + "@example.com"
	given := object{"role": role}
	if rights.Limited {
		given["limited"], given["groups"] = true, rights.Groups
	}
	var key struct{ Key, Token string }
	s.operator.call(http.MethodPost, s.path("/apps"), given, &key)
	a.key, a.token = key.Key, key.Token
	s.operatorKeys = append(s.operatorKeys, key.Key)

	given["email"], given["by_mail"] = a.email, true // which confirms the address
	s.operator.call(http.MethodPost, s.path("/invitations"), given, nil)
	a.signIn(s.mail.Next(s.t, a.email, 0).Path("/join/"), url.Values{"new": {"yes"}, "name": {name}})
	return a
}

// become gives the account a name and the rights that the test expects of it, and has it
// forget what it has seen.
func (a *account) become(name string, rights rbac.Rights) {
	a.name, a.rights = name, rbac.Held{rights}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.seen = map[string]string{}
}

// newOperator signs in the server's administrator, who has no API key.
func (s *site) newOperator() *account {
	a := &account{site: s, name: "the operator"}
	var signedIn struct {
		Token string
		Me    struct{ ID string }
	}
	a.call(http.MethodPost, "/api/v1/sign-in", object{"code": s.LoginCode}, &signedIn)
	a.bearer, a.person = signedIn.Token, signedIn.Me.ID
	link, err := url.Parse(s.SignInURL)
	require.OK(s.t, err)
	a.signIn(link.Path, nil)
	return a
}

// signIn submits a form that starts a session of the console.
func (a *account) signIn(path string, form url.Values) {
	answer := a.submit(path, form)
	if len(answer.cookies) == 0 {
		a.site.t.Fatalf("%s cannot sign in to the console: %d %s", a.name, answer.status, answer.body)
	}
	a.cookie = answer.cookies[0]
}

// listen asks for everything that the server sends by itself, as far as it is allowed.
func (a *account) listen() {
	s := a.site
	choice := a.submit("/contacts", url.Values{"org": {s.org}, "severity": {"low"}, "often": {"now"}})
	a.mailed = choice.status == http.StatusSeeOther

	path := "/" + a.key
	for _, events := range []string{"*", "artifact.*", "rollout.*", ""} {
		hook := object{"name": webhookName, "url": s.hooks.URL + path, "events": events}
		created := s.send(a.newRequest(http.MethodPost, s.path("/webhooks"), hook))
		if created.status == http.StatusCreated {
			a.hook = path
			break
		}
		if created.status != http.StatusForbidden {
			s.t.Fatalf("%s creates a webhook: %d %s", a.name, created.status, created.body)
		}
	}
	a.mqtt = s.connect(login{"a:" + s.org + ":" + a.key, a.key, a.token})
	a.mqtt.subscribeToAll(func(topic, payload string) { a.note(viaMQTT+topic, topic+" "+payload) })
	a.openStream()
}

// openStream notes the console's live readings until closeStream is called, or the test ends.
func (a *account) openStream() {
	s := a.site
	ctx, cancel := context.WithCancel(s.t.Context())
	a.closeStream = cancel
	res, err := s.http.Do(a.newRequest(http.MethodGet, "/events?org="+s.org, nil).WithContext(ctx))
	require.OK(s.t, err)
	var reader sync.WaitGroup
	s.t.Cleanup(reader.Wait)
	reader.Go(func() {
		defer res.Body.Close()
		for lines := bufio.NewScanner(res.Body); lines.Scan(); {
			a.note(viaStream, lines.Text())
		}
	})
}

// collect waits for what the server sends to the account, and notes it.
func (a *account) collect() {
	s := a.site
	if s.covers(a.rights, s.receive...) {
		// The yard's alarm was acknowledged first, so this is the last message.
		acknowledged := marker{text: `"state":"acknowledged"`}
		require.Eventually(s.t, timeout, "the acknowledgement", func() bool { return slices.Contains(a.placesOf(acknowledged), viaMQTT+s.hall.alarms) })
		require.Eventually(s.t, timeout, "live readings", func() bool { return hasPrefix(a.placesOf(marker{text: hallText}), viaStream) })
	}
	a.mqtt.ping()
	if a.mailed {
		a.collectMail(a.email)
	}
	if a.hook != "" {
		require.Eventually(s.t, timeout, "webhooks", func() bool { return hasAllAlerts(s.hooks.received(a.hook)) })
		a.note(viaWebhook, s.hooks.received(a.hook))
	}
}

// wordJoiner follows each dot in an e-mail, so that mail programs make no links.
const wordJoiner = "\u2060"

// collectMail waits for the e-mails about the planted alerts, and notes them.
func (a *account) collectMail(address string) {
	var text string
	require.Eventually(a.site.t, timeout, "e-mails to "+address, func() bool {
		text = ""
		for _, l := range a.site.mail.All(address) {
			text += l.Text + "\n"
			a.note(viaMail+address, strings.ReplaceAll(l.Subject+"\n"+l.Text+l.HTML, wordJoiner, ""))
		}
		if limited, _ := a.rights.Reach(rbac.AlertRead); limited && address != operatorAddress { // it gets only the hall's alarm
			return !a.site.covers(a.rights, rbac.AlertRead) || strings.Contains(text, "celsius above 8")
		}
		return hasAllAlerts(text)
	})
}

// hasAllAlerts reports whether text mentions both alarms and the notice about bad input.
func hasAllAlerts(text string) bool {
	return strings.Count(text, "celsius above 8") >= 2 && strings.Contains(text, "(comma)")
}

func (a *account) note(place, content string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.seen[place] += content + "\n"
}

// placesOf returns where the account has seen a marker. An answer may repeat its request.
func (a *account) placesOf(m marker) []string {
	a.mu.Lock()
	defer a.mu.Unlock()
	var places []string
	for _, place := range slices.Sorted(maps.Keys(a.seen)) {
		repeated := strings.Contains(place, m.text) && !strings.HasPrefix(place, viaMQTT)
		if !repeated && m.in(a.seen[place]) {
			places = append(places, place)
		}
	}
	return places
}
