package cluster

import (
	"io"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
)

// Every node serves a dashboard's link, and none does once it is revoked.
func TestDashboardLinksAcrossNodes(t *testing.T) {
	t.Parallel()
	s := newCluster(t, options{})
	control := s.leader(0)
	others := s.except(control)
	const org = "/orgs/shared"
	control.call("POST", "/orgs", object{"id": "shared", "profile": "plain"}, nil)
	reading := object{"device": "hall/air", "channel": "celsius", "times": []int64{time.Now().UnixMilli()}, "values": []float64{21.5}}
	control.call("POST", org+"/readings", reading, nil)
	sources := []object{{"device": "hall/air", "channel": "celsius"}}
	panels := []object{{"kind": "series", "sources": sources}, {"kind": "timeline", "sources": sources}}
	var dashboard, link struct{ ID, URL string }
	others[0].call("POST", org+"/dashboards", object{"name": "Hall", "panels": panels, "sharing": object{"audience": "org"}}, &dashboard)
	links := org + "/dashboards/" + dashboard.ID + "/links"
	others[0].call("POST", links, object{}, &link)
	address, err := url.Parse(link.URL)
	require.OK(t, err)

	everyNodeSays := func(want string) {
		t.Helper()
		for _, n := range append(others, control) {
			res, err := web(n.tls).Get("https://" + n.https + address.Path)
			require.OK(t, err)
			page, err := io.ReadAll(res.Body)
			require.OK(t, err)
			require.OK(t, res.Body.Close())
			if !strings.Contains(string(page), want) {
				t.Errorf("%v answers %s without %q", n, res.Status, want)
			}
		}
	}
	everyNodeSays(`data-name="21.5 °C"`)
	others[1].call("DELETE", links+"/"+link.ID, nil, nil)
	everyNodeSays("expired or was revoked")
	s.finish()
}
