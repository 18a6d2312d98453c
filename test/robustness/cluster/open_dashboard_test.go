package cluster

import (
	"testing"
	"time"

	"github.com/keepmq/keepmq/test/framework/fixture"
)

// A dashboard follows readings and revocations through every node, also under the next leader.
func TestOpenDashboardAcrossNodes(t *testing.T) {
	t.Parallel()
	s := newCluster(t, options{})
	leader := s.leader(0)
	others := s.except(leader)
	call := func(method, path string, in, out any) { others[0].call(method, "/orgs/"+s.initial.Org+path, in, out) }
	link, revoke := fixture.ShareTable(call)
	board := fixture.FollowLink(t, others[1].https, s.tls, link)
	reading := object{"device": s.initial.Device.ID, "channel": "celsius", "times": []int64{time.Now().UnixMilli()}, "values": []float64{21.5}}
	call("POST", "/readings", reading, nil)
	board.Awaits(`<b>21\.5`)

	s.outage("leader killed", leader.kill, others...)
	s.setNodes(others)
	boards := []*fixture.Board{fixture.FollowLink(t, others[0].https, s.tls, link), fixture.FollowLink(t, others[1].https, s.tls, link)}
	revoke()
	for _, board := range boards {
		board.Awaits("^event: bye")
	}
}
