package cluster

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
)

// The leader dies just after a reading was acknowledged. Its alarm still starts exactly one run.
func TestAutomationAcrossAChangeOfLeader(t *testing.T) {
	t.Parallel()
	s := newIdleCluster(t, options{})
	control := s.leader(0)
	other := s.except(control)[0]
	const org = "/orgs/plant1"
	other.call("POST", "/orgs", object{"id": "plant1", "profile": "plain"}, nil)
	other.call("PATCH", org+"/recording", object{"enabled": true}, nil)
	for _, line := range []string{
		"type create fan --events fan/{device} --state fan/{device}/state",
		"device create fan:f1",
		"alarm rule create High --channel bar --above 1",
		`automation create fan --on-alarm High --device fan:f1 --state {"on":true} --until-cleared {"on":false}`,
	} {
		other.keepmq(append(strings.Fields(line), "--org", "plant1")...)
	}
	hasRuns := func(want string) {
		require.EventuallyOK(t, timeout, "the runs are "+want, func() error {
			var list struct {
				Items []struct{ Cause, Summary string }
			}
			err := other.do(s.token, "GET", org+"/automations/fan/runs", nil, &list)
			return errors.Join(err, matches("^."+want+".$", fmt.Sprint(list.Items)))
		})
	}
	user := other.newUser("plant1")
	require.OK(t, other.client(user.as("first")).publish("pump", `{"bar":2}`, false))
	control.kill()
	hasRuns("{raised 1 set}")
	control.start()
	s.healthy()
	require.OK(t, other.client(user.as("second")).publish("pump", `{"bar":0}`, false))
	hasRuns("{cleared 1 set} {raised 1 set}")
}
