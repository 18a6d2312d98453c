package cluster

import (
	"encoding/json"
	"errors"
	"fmt"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
)

// The leaders of partitions follow a change of a decoder, and pass on what does not decode.
func TestDecodersOnLeaders(t *testing.T) {
	t.Parallel()
	s := newServer(t, options{})
	n, user := s.nodes[0], s.users[0]
	n.cluster("init", "--groups", fmt.Sprint(groups))
	s.served(n)
	n.keepmq("org", "set", user.org, "--partitions", "4", "--partition-by", "meter/{key}/#", "--yes")
	n.keepmq("type", "create", "meter", "--org", user.org, "--events", "meter/{device}")
	shows := func(path, pattern string) {
		t.Helper()
		require.EventuallyOK(t, timeout, path+" shows "+pattern, func() error {
			var answer json.RawMessage
			err := n.do(s.token, "GET", "/orgs/"+user.org+path, nil, &answer)
			return errors.Join(err, matches(pattern, string(answer)))
		})
	}
	c := n.client(user.as("meters"))
	defer func() { _ = c.Close() }()
	for _, channel := range []string{"first", "second"} {
		n.keepmq("type", "decoder", "set", "meter", "--org", user.org, "--layout", channel+":u16be")
		for i := range 4 {
			require.OK(t, c.publish(fmt.Sprint("meter/", i), "\x01\x02", false))
			shows(fmt.Sprintf("/readings?device=meter:%d&channel=%s", i, channel), `"value":258`)
		}
	}
	require.OK(t, c.publish("meter/1", "\xfe", false))
	shows("/types/meter/decoder/failures", `too short.*"hex":"fe"`)
}
