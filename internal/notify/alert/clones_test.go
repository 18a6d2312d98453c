package alert

import (
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

func TestCloneDetector(t *testing.T) {
	began := time.Unix(1_800_000_000, 0)
	first := Connection{
		Who:    auth.Principal{Org: "abc123", Kind: auth.Device, ID: "meter:m1"},
		Client: "a", Credential: "token:1,outside:01:ca:key:id:", Since: began, KeepAlive: time.Minute,
	}
	for name, row := range map[string]struct {
		change func(older, newer *Connection)
		closes string
		want   int
	}{
		"two at once":              {want: 1},
		"a short visit of a clone": {closes: "b", want: 1},
		"a dead connection":        {closes: "a"},
		"a takeover":               {change: func(_, c *Connection) { c.Client = "a" }},
		"another key":              {change: func(_, c *Connection) { c.Credential = "outside:02:ca:other:id:" }},
		"another organisation":     {change: func(_, c *Connection) { c.Who.Org = "xyz789" }},
		"no keep-alive":            {change: func(c, _ *Connection) { c.KeepAlive = 0 }},
		"a fleet's certificate": {change: func(a, b *Connection) {
			a.Credential += ":none:"
			b.Credential += ":none:"
		}},
	} {
		older, newer := first, first
		newer.Client, newer.Since = "b", began.Add(time.Second)
		if row.change != nil {
			row.change(&older, &newer)
		}
		for _, order := range [][]Connection{{older, newer}, {newer, older}} {
			var d cloneDetector
			d.opened(order[0], began)
			d.opened(order[1], began)
			if len(d.proved(began.Add(90*time.Second))) > 0 {
				t.Errorf("%s: an alert within the keep-alive", name)
			}
			d.closed(map[string]Connection{"a": older, "b": newer}[row.closes])
			later := began.Add(2 * time.Minute)
			if got := len(d.proved(later)) + len(d.proved(later)); got != row.want {
				t.Errorf("%s: %d alerts, want %d", name, got, row.want)
			}
			d.closed(older)
			d.closed(newer)
			if len(d.open)+len(d.overlaps) > 0 {
				t.Errorf("%s: closed connections are remembered", name)
			}
		}
	}
}
