package operations

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	keepmq "github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/mqtt"
	"github.com/keepmq/keepmq/internal/mqtt/client"
	"github.com/keepmq/keepmq/test/framework/server"
)

// receivers reads all pages of a topic's receivers.
func (p plant) receivers(topic string) (all []keepmq.TopicReceiver) {
	p.t.Helper()
	for after := ""; ; {
		var page keepmq.TopicReceivers
		p.call(http.MethodGet, "/clients/receivers?limit=7&topic="+url.QueryEscape(topic)+"&after="+after, nil, &page)
		all = append(all, page.Items...)
		after = page.Next
		if after != "" {
			continue
		}
		if page.Total != int64(len(all)) {
			p.t.Errorf("the pages of %s have %d of %d subscriptions", topic, len(all), page.Total)
		}
		return all
	}
}

func (p plant) clientDetail(clientID string) (d keepmq.ClientDetail) {
	p.t.Helper()
	p.call(http.MethodGet, "/clients/detail?client_id="+url.QueryEscape(clientID), nil, &d)
	return d
}

// leave disconnects a client with a persistent session, and waits until the server has let go of that.
func (p plant) leave(x peer, clientID string) {
	p.t.Helper()
	require.OK(p.t, x.Close(p.t.Context()))
	require.Eventually(p.t, 2*server.StartTime, "an offline session", func() bool { return !p.clientDetail(clientID).Client.Connected })
}

func persistent(login client.Config, clientID string) client.Config {
	login.ClientID, login.CleanStart, login.SessionExpiry = clientID, false, time.Hour
	return login
}

func (x peer) send(topic string) error {
	return x.Publish(x.t.Context(), client.Message{Topic: topic, Payload: []byte("1"), QoS: 1})
}

func randomLevels(r *rand.Rand, words ...string) string {
	levels := []string{"t"}
	for range r.IntN(3) + 1 {
		word := words[r.IntN(len(words))]
		levels = append(levels, word)
		if word == "#" {
			break
		}
	}
	return strings.Join(levels, "/")
}

// randomSubscriptions returns a few subscriptions. Shared ones have few filters, so that groups have several members.
func randomSubscriptions(r *rand.Rand) []mqtt.Subscription {
	if r.IntN(2) == 0 {
		return []mqtt.Subscription{{Filter: "$share/g/t/" + []string{"#", "+/a"}[r.IntN(2)], QoS: 1}}
	}
	var subs []mqtt.Subscription
	for range 3 {
		subs = append(subs, mqtt.Subscription{Filter: randomLevels(r, "a", "b", "", "+", "+", "#"), QoS: byte(r.IntN(3))})
	}
	return subs
}

// What the server says about a topic is what then happens to a message on it.
func TestReceiversMatchDeliveries(t *testing.T) {
	t.Parallel()
	p := startPlant(t)
	r := rand.New(rand.NewPCG(70, 1))
	users := []client.Config{p.user(object{"name": "ann"}), p.user(object{"name": "bob"}), p.user(object{"name": "cat"})}
	p.prints("", "user", "set", "bob", "--rule", "allow read #", "--rule", "deny read t/b/#")
	var logins []client.Config
	online := map[string]peer{}
	for i := range 36 {
		login := persistent(users[i%len(users)], fmt.Sprint("c", i))
		offline := r.IntN(3) == 0
		if !offline && r.IntN(2) == 0 {
			login.SessionExpiry = 0
		}
		logins = append(logins, login)
		x := p.dial(login, "end")
		_, _ = x.Subscribe(t.Context(), randomSubscriptions(r)...) // bob is refused some
		if offline {
			p.leave(x, login.ClientID)
		} else {
			online[login.ClientID] = x
		}
	}

	sender := p.dial(users[0])
	foretold := map[string][]keepmq.TopicReceiver{}
	for len(foretold) < 25 {
		foretold[randomLevels(r, "a", "b", "")] = nil
	}
	for topic := range foretold {
		foretold[topic] = p.receivers(topic)
		require.OK(t, sender.send(topic))
	}
	require.OK(t, sender.send("end"))
	got := map[string][]string{} // client ids by topic
	for _, login := range logins {
		x, connected := online[login.ClientID]
		if !connected {
			x = p.dial(login)
		}
		for m := x.next(); m.Topic != "end"; m = x.next() {
			got[m.Topic] = append(got[m.Topic], login.ClientID)
		}
	}
	outcomes := map[string]int{}
	for topic, receivers := range foretold {
		checkDeliveries(t, topic, receivers, got[topic])
		for _, x := range receivers {
			outcomes[x.Outcome]++
		}
	}
	if len(outcomes) != 6 {
		t.Errorf("the fleet does not have every ordinary outcome: %v", outcomes)
	}
}

func checkDeliveries(t *testing.T, topic string, receivers []keepmq.TopicReceiver, got []string) {
	t.Helper()
	want := map[string]bool{}
	perGroup := map[string]int{}
	for _, x := range receivers {
		switch x.Outcome {
		case "delivered", "queued":
			want[x.ClientID] = true
		case "shared":
			group := x.Subscription.Filter
			n := perGroup[group]
			if slices.Contains(got, x.ClientID) {
				want[x.ClientID] = true
				n++
			}
			perGroup[group] = n
		}
	}
	slices.Sort(got)
	if !slices.Equal(got, slices.Sorted(maps.Keys(want))) {
		t.Errorf("%s went to %v, and was foretold as %+v", topic, got, receivers)
	}
	for group, n := range perGroup {
		if n != 1 {
			t.Errorf("%s went to %d members of %s", topic, n, group)
		}
	}
}

func TestClientShow(t *testing.T) {
	t.Parallel()
	p := startPlant(t)
	p.call(http.MethodPatch, "/limits", object{"client.queue": 2, "client.queue_full": "refuse"}, nil)
	const odd = "a/b|mode=3,+#?% é"
	bobLogin := p.user(object{"name": "bob"})
	bob := p.dial(bobLogin)
	// A shared subscription differs from a plain one (emqx/emqx#18648), and keeps a leading slash (emqx/emqx#8577).
	ann := p.dial(persistent(p.user(object{"name": "ann"}), odd), "$share/g//a", "/a")
	_, err := ann.SubscribeID(t.Context(), 7, mqtt.Subscription{Filter: "b/#", QoS: 2, NoLocal: true, RetainAsPublished: true})
	require.OK(t, err)
	p.prints(`(?s)MQTT 5.*1h0m0s.*\n/a +1 +g +-\n.*b/# +2 +- +no local, retain as published, identifier 7\n$`, "client", "show", odd)
	p.prints(`OPTIONS\n/a .*\n$`, "client", "show", odd, "--limit", "1")
	p.prints("^$", "client", "receivers", "a")

	p.leave(ann, odd)
	before := time.Now().Add(-time.Second)
	require.OK(t, bob.send("b/1"))
	if q := p.clientDetail(odd).Queue; q.Waiting != 1 || q.Bytes == 0 || q.Percent != 50 || q.Oldest.Before(before) {
		t.Errorf("the queue is %+v", q)
	}
	p.prints(`(?s)ends with the connection.*From client:[^\n]*; 1 and \d+ in all`, "client", "show", "c-bob")
	p.prints(`queued \(predicted\)`, "client", "receivers", "b/1")
	p.call(http.MethodPatch, "/users/ann", object{"disabled": true}, nil)
	p.prints("withheld.*disabled", "client", "receivers", "b/1")
	p.call(http.MethodPatch, "/users/ann", object{"disabled": false}, nil)
	require.OK(t, bob.send("b/1"))
	require.Eventually(t, 2*server.StartTime, "the rights of the enabled user", func() bool { return p.receivers("b/1")[0].Outcome == "full" })
	p.prints("full.*refused to its publisher", "client", "receivers", "b/1")
	_, err = bob.SubscribeID(t.Context(), 1, mqtt.Subscription{Filter: "b/1", QoS: 1})
	require.OK(t, err)
	p.prints("c-bob.*blocked", "client", "receivers", "b/1")
	if bob.send("b/1") == nil {
		t.Error("a full queue refuses nothing")
	}

	p.dial(persistent(bobLogin, odd))
	who := "user:" + p.org + ":ann"
	p.refuses("2 clients.*--id", "client", "show", odd)
	p.prints("offline since", "client", "show", odd, "--principal", who)
	p.refuses("name the client", "client", "show")
	p.refuses("topic: .*without wildcards", "client", "receivers", "b/#")
	p.refuses("not a position", "client", "receivers", "b", "--after", "x")
	for _, outsider := range []plant{p.newOrg("plain"), p.withKey(object{"role": "PD_READER_USER"})} {
		outsider.refuses("not found", "client", "show", odd, "--principal", who)
		outsider.prints(`"total": 0`, "client", "receivers", "b/1", "--json")
	}
}

func TestReceiversOfLimitedAccount(t *testing.T) {
	t.Parallel()
	p := startPlant(t).newOrg("iot-2")
	command := func(id string) string { return "iot-2/type/pump/id/" + id + "/cmd/stop/fmt/json" }
	var made struct{ Token string }
	p.call(http.MethodPost, "/types", object{"id": "pump"}, nil)
	for _, id := range []string{"hall", "yard"} {
		p.call(http.MethodPost, "/devices", object{"type": "pump", "id": id}, &made)
		login := persistent(p.login("", "use-token-auth", made.Token), "d:"+p.org+":pump:"+id)
		p.leave(p.dial(login, "iot-2/cmd/+/fmt/+"), login.ClientID)
	}
	p.call(http.MethodPost, "/types", object{"id": "hub", "class": "Gateway"}, nil)
	p.call(http.MethodPost, "/devices", object{"type": "hub", "id": "h"}, &made)
	p.prints("", "device", "attach", "pump:yard", "hub:h")
	gateway := "g:" + p.org + ":hub:h"
	p.dial(p.login(gateway, "use-token-auth", made.Token), command("yard"))
	p.call(http.MethodPost, "/groups", object{"id": "hall"}, nil)
	p.prints("", "group", "add", "hall", "pump:hall", "hub:h")
	limited := p.withKey(object{"role": "member", "limited": true, "groups": []string{"hall"}})
	app := "A:" + p.org + ":app"
	p.dial(p.login(app, limited.key.Key, limited.key.Token), command("+"))

	p.prints(`\nA:.* delivered .*\nd:.*hall.* queued .*\n$`, "client", "receivers", command("hall"))
	p.prints(`\nA:.* withheld .*\nd:.*yard.* queued .*\ng:.* delivered .*\n$`, "client", "receivers", command("yard"))
	watcher := "a:" + p.org + ":watcher"
	p.dial(p.login(watcher, limited.key.Key, limited.key.Token), command("+"))
	sender := p.withKey(object{"role": "member"}).key
	require.OK(t, p.dial(p.login("a:"+p.org+":sender", sender.Key, sender.Token)).send(command("yard")))
	require.Eventually(t, 2*server.StartTime, "a withheld message", func() bool { return p.clientDetail(watcher).Queue.Withheld == 1 })
	p.prints("cmd/stop", "client", "show", app, "--principal", "application:"+p.org+":"+limited.key.Key)
	limited.prints(`"total": 1,`, "client", "receivers", command("hall"), "--json")
	limited.refuses("may not see", "client", "receivers", command("yard"))
	limited.prints("id/hall/cmd", "client", "show", "d:"+p.org+":pump:hall")
	limited.refuses("not found", "client", "show", "d:"+p.org+":pump:yard", "--principal", "device:"+p.org+":pump:yard")
	if out := limited.prints(`"hidden": 1`, "client", "show", gateway, "--json"); strings.Contains(out, "yard") {
		t.Errorf("a gateway's filter names a device outside the group: %s", out)
	}
}
