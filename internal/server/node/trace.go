package node

import (
	"github.com/keepmq/keepmq/internal/broker"
	"github.com/keepmq/keepmq/internal/operations/packettrace"
)

// observe has a trace see what passes the broker.
func (n *Node) observe(w packettrace.Watch) (stop func()) {
	o := &broker.Observer{
		Org:    w.Org,
		Picks:  func(c broker.Connect) bool { return w.Picks(c.Who, c.Client, c.Address) },
		Claims: func(c broker.Connect, answer string) bool { return w.Claims(c.Client, c.Address, answer) },
		Passed: func(p broker.Passed) {
			w.Saw(&packettrace.Sight{Connection: p.Connection, Who: p.Who, Client: p.Client, Address: p.Address, Topic: p.Topic, Inside: p.Inside,
				Sent: p.Sent, Type: p.Type, Packet: p.Packet, Size: p.Size, Secret: p.Secret})
		},
		Decided: func(d broker.Decided) {
			w.Saw(&packettrace.Sight{Connection: d.Connection, Who: d.Who, Client: d.Client, Address: d.Address, Topic: d.Topic, Inside: d.Inside,
				On: string(d.On), Refused: d.Refused, Rule: d.Rule, Code: d.Code, By: string(d.By), Reason: d.Reason})
		},
	}
	return n.front.observe(o, w)
}
