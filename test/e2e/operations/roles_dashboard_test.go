package operations

import (
	"fmt"
	"net/http"
	"time"

	"github.com/keepmq/keepmq/test/framework/fixture"
)

// useOpenDashboard follows a dashboard through the console's process, with the readings in another.
func (s *separate) useOpenDashboard() {
	p := plant{t: s.t, server: s.server, api: s.api, config: s.dir("cli")}.newOrg("iot-2")
	p.call(http.MethodPost, "/types", object{"id": "fridge"}, nil)
	p.call(http.MethodPost, "/devices", object{"type": "fridge", "id": "cold"}, nil)
	link, revoke := fixture.ShareTable(p.call)
	board := fixture.FollowLink(s.t, fmt.Sprint("localhost:", s.server.HTTPSPort), s.server.TLS(), link)
	reading := object{"device": "cold", "channel": "celsius", "times": []int64{time.Now().UnixMilli()}, "values": []float64{4.5}}
	p.call(http.MethodPost, "/readings", reading, nil)
	board.Awaits(`<b>4\.5`)
	revoke()
	board.Awaits("^event: bye")
}
