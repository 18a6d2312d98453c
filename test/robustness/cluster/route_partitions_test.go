package cluster

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/mqtt"
	"github.com/keepmq/keepmq/test/framework/faultproxy"
	"github.com/keepmq/keepmq/test/framework/routedb"
)

// A plant is an organisation whose events go to PostgreSQL, are counted in device states, and are kept as latest events.
type plant struct {
	*site
	db     *routedb.Database
	key    struct{ Key, Token string }
	rounds []string // the table is to have these of each device

	uncounted int // how many of them are not in the states
}

const (
	plantPath    = "/orgs/plant0"
	plantDevices = 8
)

func newPlant(s *site, db *routedb.Database) *plant {
	p, n := &plant{site: s, db: db}, s.nodes[0]
	n.call("POST", "/orgs", object{"id": "plant0"}, nil)
	n.call("POST", plantPath+"/types", object{"id": "t"}, nil)
	for d := range plantDevices {
		n.call("POST", plantPath+"/devices", object{"type": "t", "id": fmt.Sprint(d)}, nil)
	}
	n.call("POST", plantPath+"/apps", object{"role": "owner"}, &p.key)
	n.call("POST", plantPath+"/routes", db.Route("archive", "iot-2/type/t/id/+/evt/+/fmt/json"), nil)
	require.OK(s.t, p.watson(n, "PUT", "/config/lec", `{"enabled":true}`, `"enabled":true`))
	items := 0
	define := func(kind string, item object) string {
		items++
		id := fmt.Sprintf("%024d", items)
		item["name"] = kind
		n.call("POST", plantPath+"/interface-definitions", object{"kind": kind, "id": id, "definition": item}, nil)
		return id
	}
	schema := define("schema", object{"content": `{"type":"object","properties":{"count":{"type":"number","default":0}},"required":["count"]}`})
	event := define("event_type", object{"schema": schema})
	physical := define("physical", object{"events": []object{{"eventId": "e", "eventTypeId": event}}})
	logical := define("logical", object{"schema": schema, "alias": "counter"})
	counting := object{"logicalInterfaceId": logical, "notificationStrategy": "on-every-event",
		"propertyMappings": object{"e": object{"count": "$state.count + 1"}}}
	active := object{"physical": physical, "logical": []string{logical}, "mappings": []object{counting}, "active": true}
	n.call("POST", plantPath+"/interface-definitions", object{"kind": "type", "id": "t", "definition": active}, nil)
	return p
}

// watson calls Watson's API, and checks the answer against a pattern.
func (p *plant) watson(n *node, method, path, body, want string) error {
	req, _ := http.NewRequest(method, "https://"+n.https+"/api/v0002"+path, strings.NewReader(body))
	req.Header.Set("Content-Type", "application/json")
	req.SetBasicAuth(p.key.Key, p.key.Token)
	res, err := web(n.tls).Do(req)
	if err != nil {
		return err
	}
	defer res.Body.Close()
	answer, err := io.ReadAll(res.Body)
	return errors.Join(err, matches(want, string(answer)))
}

func (p *plant) client(n *node) (c *conn) {
	require.EventuallyOK(p.t, timeout, "the application connects", func() (err error) {
		c, err = n.connect(account{Username: p.key.Key, Password: p.key.Token}.as("a:plant0:"+p.name()), timeout)
		return err
	})
	return c
}

func (p *plant) sendRound(n *node) {
	c := p.client(n)
	defer c.Close()
	payload := fmt.Sprint(len(p.rounds))
	for d := range plantDevices {
		require.OK(p.t, c.publish(fmt.Sprintf("iot-2/type/t/id/%d/evt/e/fmt/json", d), payload, false))
	}
	p.rounds = append(p.rounds, payload)
}

// arrived checks that the table has each event once and in order, and that each has counted once.
func (p *plant) arrived(n *node) {
	p.t.Helper()
	require.EventuallyOK(p.t, timeout, "the backlog is empty", func() error {
		var r struct{ Status struct{ State, Lag any } }
		err := n.do(p.token, "GET", plantPath+"/routes/archive", nil, &r)
		return errors.Join(err, matches(`^\{running 0\}$`, r.Status))
	})
	for d := range plantDevices {
		got := p.db.Column("payload", fmt.Sprintf("messages WHERE topic LIKE '%%/id/%d/evt/e/%%'", d))
		require.OK(p.t, expect(slices.Equal(got, p.rounds), "the table has %v of device %d, want %v", got, d, p.rounds))
		require.EventuallyOK(p.t, timeout, "the events have counted", func() error {
			return p.watson(n, "GET", fmt.Sprintf("/device/types/t/devices/%d/state/counter", d), "", fmt.Sprintf(`"count":%d\b`, len(p.rounds)-p.uncounted))
		})
	}
}

func TestRoutesAndStatesInPartitions(t *testing.T) {
	t.Parallel()
	db := routedb.Start(t)
	s := newIdleCluster(t, options{config: routedb.Allow + "bridges: {allow: [127.0.0.0/8]}"})
	p := newPlant(s, db)
	control := s.leader(0)
	p.sendRound(control)
	p.arrived(control)

	db.Hang(faultproxy.Replies)
	p.sendRound(control)
	control.keepmq("org", "set", "plant0", "--partitions", "4", "--yes")
	p.sendRound(control)
	db.Resume()
	p.arrived(control)

	// Messages with QoS 0 wait in the memory of a leader that stops in good order.
	worker := s.worker()
	other := s.except(worker)[0]
	other.keepmq("route", "pause", "archive", "--org", "plant0")
	c := p.client(other)
	for d := range plantDevices {
		c.send(&mqtt.Publish{Topic: fmt.Appendf(nil, "iot-2/type/t/id/%d/evt/fleeting/fmt/json", d), Payload: []byte("0")})
		require.OK(t, c.publish(fmt.Sprintf("iot-2/type/t/id/%d/evt/probe/fmt/text", d), "x", false))
	}
	worker.stop()
	worker.start()
	s.healthy()
	other.keepmq("route", "resume", "archive", "--org", "plant0")
	p.arrived(other)
	fleeting := db.Column("id", "messages WHERE topic LIKE '%fleeting%'")
	require.OK(t, expect(len(fleeting) == plantDevices, "with QoS 0, the table has %v", fleeting))

	for _, victim := range []func() *node{s.worker, func() *node { return s.leader(0) }} {
		leader := victim()
		other = s.except(leader)[0]
		p.sendRound(other)
		db.Hang(faultproxy.Replies)
		p.sendRound(other)
		leader.kill()
		db.Resume()
		leader.start()
		s.healthy()
		p.sendRound(other)
		p.arrived(other)
	}
	ids := slices.Sorted(slices.Values(db.Column("id", "messages")))
	require.OK(t, expect(len(slices.Compact(slices.Clone(ids))) == len(ids), "ids repeat: %v", ids))
	require.OK(t, expect(len(db.Column("route", "keepmq_routes")) == 4, "each partition needs a position"))
	s.balanceLeaders()
	p.keepsLatest(other, "last")
	p.restores(other)
	p.erases(other)
	p.bridges(other)
}

// restores goes back to a backup with fewer partitions, in which a round waits for the route.
func (p *plant) restores(n *node) {
	place := p.t.TempDir()
	n.keepmq("route", "pause", "archive", "--org", "plant0")
	p.sendRound(n)
	n.backUpTo(place)
	waiting := p.rounds[len(p.rounds)-1]
	n.keepmq("route", "resume", "archive", "--org", "plant0")
	n.keepmq("org", "set", "plant0", "--partitions", "5", "--yes")
	p.sendRound(n)
	p.arrived(n)

	n.keepmq("restore", "--from", place, "--org", "plant0", "--yes")
	p.rounds = append(p.rounds, waiting)
	p.uncounted = 2 // the round after the backup, and the repeated one
	n.keepmq("route", "resume", "archive", "--org", "plant0")
	p.sendRound(n)
	p.arrived(n)
	p.keepsLatest(n, "restored")
}

// erases checks that a device with the id of an erased one has neither its state nor its latest events.
func (p *plant) erases(n *node) {
	p.sendRound(n)
	n.keepmq("device", "delete", "t:7", "--erase", "--org", "plant0", "--yes")
	n.call("POST", plantPath+"/devices", object{"type": "t", "id": "7"}, nil)
	p.keepsLatest(n, "erased")
	require.OK(p.t, p.watson(n, "GET", "/device/types/t/devices/7/events/restored", "", "has not sent"))
	require.OK(p.t, p.watson(n, "GET", "/device/types/t/devices/7/state/counter", "", `"count":0\b`))
}

func (p *plant) keepsLatest(n *node, event string) {
	c := p.client(n)
	require.EventuallyOK(p.t, timeout, "the latest events are kept", func() (err error) {
		for d := range plantDevices {
			require.OK(p.t, c.publish(fmt.Sprintf("iot-2/type/t/id/%d/evt/%s/fmt/text", d, event), "x", false))
			err = errors.Join(err, p.watson(n, "GET", fmt.Sprintf("/device/types/t/devices/%d/events/%s", d, event), "", `"eA=="`))
		}
		return err
	})
}

// bridges checks a bridge from one organisation with partitions to another.
func (p *plant) bridges(n *node) {
	near, far := p.users[0], p.users[1]
	for _, user := range p.users {
		n.keepmq("org", "set", user.org, "--partitions", "3", "--partition-by", "site/{key}/#", "--yes")
	}
	authority, err := os.ReadFile(p.initial.CAFile)
	require.OK(p.t, err)
	n.call("POST", "/orgs/"+near.org+"/bridges", object{"name": "far", "address": n.mqtt, "authority": string(authority),
		"username": far.Username, "password": far.Password, "routes": []object{{"direction": "out", "filter": "site/#", "qos": 2}}}, nil)
	require.EventuallyOK(p.t, timeout, "the bridge is connected", func() error {
		var b any
		err := n.do(p.token, "GET", "/orgs/"+near.org+"/bridges/far", nil, &b)
		return errors.Join(err, matches(`status:connected`, b))
	})
	sender, receiver := n.client(near.as("sender")), n.client(far.as("receiver"))
	require.OK(p.t, receiver.subscribe("site/#", 0))
	for d := range plantDevices {
		require.OK(p.t, sender.publish(fmt.Sprintf("site/%d/x", d), fmt.Sprint(d), false))
		require.OK(p.t, receiver.receives(fmt.Sprint(d)))
	}
}
