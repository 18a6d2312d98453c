package mapping

import (
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
)

func TestCommandTopic(t *testing.T) {
	for _, c := range []struct{ templates, device, command, want string }{
		{"site/cmd/{device}/{command}", "m1", "stop", "site/cmd/m1/stop"},
		{"site/cmd/{device}", "m1", "stop", "site/cmd/m1"},
		{"cmd/{device}/{device}/{command}/{command}/#", "hall.m1", "relay.0", "cmd/hall/m1/relay/0"},
		{"x/{device}/rpc x/{device}/command/{command}", "m1", "rpc", "x/m1/rpc"},
		{"x/{device}/rpc x/{device}/command/{command}", "m1", "stop", "x/m1/command/stop"},
		{"site/+/{device}/{command}", "m1", "stop", ""},
		{"cmd/{device}/{device}", "m1", "stop", ""},
		{"data/{device}/{command}", "m1", "now", ""}, // that is the topic of its events
	} {
		table, err := NewTable(map[string]*Mapping{"meter": {Events: []string{"data/{device}/now"}, Commands: strings.Fields(c.templates)}})
		require.OK(t, err)
		var got topic.Name
		if all := table.CommandTopics("meter", c.device, c.command); len(all) > 0 {
			got = all[0].Name
		}
		if got.String() != c.want {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}

func TestReplies(t *testing.T) {
	m := Mapping{Events: []string{"stat/{device}/{event}"}, Commands: []string{"cmnd/{device}/{command}"}}
	for template, allowed := range map[string]bool{"stat/{device}/RESULT": true, "cmnd/{device}/reply": false, "stat/reply/{device}": false} {
		m.Replies = []string{template}
		if err := m.Check(); (err == nil) != allowed {
			t.Errorf("%s: %v", template, err)
		}
	}
	m.Replies = []string{"stat/{device}/RESULT"}
	table, err := NewTable(map[string]*Mapping{"plug": &m})
	require.OK(t, err)
	name, err := topic.ParseName("stat/p1/RESULT")
	require.OK(t, err)
	_, isEvent := table.Event(name)
	reply, isReply := table.Reply(name)
	if !isEvent || !isReply || reply.Device != "p1" || table.ReplyTopic("plug", "p1", "POWER") != name {
		t.Errorf("event: %v, reply: %+v", isEvent, reply)
	}
}
