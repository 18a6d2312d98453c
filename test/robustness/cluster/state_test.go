package cluster

import (
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/mqtt"
)

// A device gets from the next leader what the last one has stored, and reports through any node.
func TestStateOutlastsItsLeader(t *testing.T) {
	t.Parallel()
	s := newCluster(t, options{})
	control := s.leader(0)
	others := s.except(control)
	const org = "/orgs/states"
	control.call("POST", "/orgs", object{"id": "states", "profile": "plain"}, nil)
	control.call("POST", org+"/types", object{"id": "pump", "mapping": object{"state": "state/{device}", "aws_shadow": true}}, nil)
	user := control.newUser("states")
	control.call("POST", org+"/devices", object{"type": "pump", "id": user.name}, nil)
	state := org + "/devices/pump/" + user.name + "/desired-state"
	control.call("PATCH", state, object{"desired": object{"interval": 30}}, nil)
	control.call("PATCH", org+"/devices/pump/"+user.name+"/shadows/wifi", object{"desired": object{"ssid": "Plant"}}, nil)
	control.call("POST", org+"/commands", object{"devices": []string{"pump:" + user.name}, "name": "install", "payload": `{"release":2}`}, nil)
	backend := account{org: "states", name: "backend"}
	rules := []object{{"action": "subscribe", "filter": "$aws/#"}, {"action": "receive", "filter": "$aws/#"}}
	control.call("POST", org+"/users", object{"name": backend.name, "rules": rules}, &backend)
	control.kill()
	s.served(others...)
	require.EventuallyOK(t, timeout, "the defaults are set", func() error {
		return others[1].do(others[1].token, "PATCH", org+"/types/pump/desired-state", object{"desired": object{"mode": "eco"}}, nil)
	})

	require.EventuallyOK(t, timeout, "the device has applied its state", func() error {
		device, err := others[0].connect(user.as("device"), timeout)
		if err != nil {
			return err
		}
		defer device.Close()
		device.send(&mqtt.Subscribe{PacketID: 2, Subscriptions: []mqtt.Subscription{{Filter: "state/" + user.name + "/desired"}}})
		p, err := next[*mqtt.Publish](device)
		if err != nil {
			return err
		}
		require.OK(t, matches(`^{"version":[23],"state":{"interval":30,"mode":"eco"}}$`, string(p.Payload)))
		return device.publish("state/"+user.name+"/reported", `{"interval":30,"mode":"eco"}`, false)
	})
	require.EventuallyOK(t, timeout, "it has caught up", func() error {
		var got struct {
			Version  int
			CaughtUp bool `json:"caught_up"`
		}
		if err := others[1].do(others[1].token, "GET", state, nil, &got); err != nil {
			return err
		}
		return matches(`^{3 true}$`, got)
	})
	require.EventuallyOK(t, timeout, "jobs and named shadows work across nodes", func() error { return useAWSTopics(others[0], others[1], user, backend) })
	control.start()
	s.finish()
}

// useAWSTopics has a thing start its job and report to a named shadow, while a backend listens on another node.
func useAWSTopics(near, far *node, thing, backend account) error {
	root := "$aws/things/" + thing.name
	listener, err := far.connect(backend.as("backend"), timeout)
	if err != nil {
		return err
	}
	defer listener.Close()
	if err := listener.subscribe(root+"/shadow/name/wifi/update/documents", 0); err != nil {
		return err
	}
	device, err := near.connect(thing.as("thing"), timeout)
	if err != nil {
		return err
	}
	defer device.Close()
	device.send(&mqtt.Publish{Topic: []byte(root + "/jobs/start-next")})
	job, err := next[*mqtt.Publish](device)
	if err != nil {
		return err
	}
	if err := matches(`IN_PROGRESS.*"release":2`, string(job.Payload)); err != nil {
		return err
	}
	if err := device.publish(root+"/shadow/name/wifi/update", `{"state":{"reported":{"ssid":"Old"}}}`, false); err != nil {
		return err
	}
	documents, err := next[*mqtt.Publish](listener)
	if err != nil {
		return err
	}
	return matches(`"current":{"state":{"desired":{"ssid":"Plant"},"reported":{"ssid":"Old"}}`, string(documents.Payload))
}
