package node

import (
	"context"

	"github.com/keepmq/keepmq/internal/broker"
	"github.com/keepmq/keepmq/internal/device/presence"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/incident/accesslog"
	"github.com/keepmq/keepmq/internal/integration/connevents"
	"github.com/keepmq/keepmq/internal/integration/quickstart"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/notify/alert"
)

// openMonitor builds what tells applications who is connected.
func (n *Node) openMonitor() {
	n.monitor = connevents.New(connevents.Config{Engine: n.engine, Log: n.log, Port: n.MQTTPort, Exists: n.registry.Access.Exists,
		Settle: n.cluster.settle(),
		Orgs: func(ctx context.Context) ([]auth.OrgID, error) {
			return n.registry.Orgs.OrgsWith(ctx, records.ProfileIoT2)
		},
		Has: func(ctx context.Context, org auth.OrgID) (bool, error) {
			profile, err := n.registry.Orgs.ProfileOf(ctx, org)
			return profile == records.ProfileIoT2, err
		},
	})
}

// verifier returns what knows the clients.
func (n *Node) verifier() auth.Verifier {
	if n.config.MQTT.Quickstart {
		n.log.Warn("anybody can connect to the organisation quickstart (mqtt.quickstart); it reaches no other")
		return quickstart.Beside(n.registry.Verifier)
	}
	return n.registry.Verifier
}

// noteConnect has it looked at that a client connected.
func (n *Node) noteConnect(c broker.Connect) {
	if c.Who.Org == quickstart.Org {
		return // of strangers nothing is remembered
	}
	f := alert.Fact{Kind: alert.Connected, Org: c.Who.Org, Who: c.Who.Kind.String() + ":" + c.Who.ID, Client: c.Client, Address: c.Address}
	if c.Takeover {
		f.Kind = alert.TakenOver
		n.alerts.Note(f)
		return
	}
	n.presence.Note(presence.Event{
		Who: c.Who, Client: c.Client, Connected: true, Protocol: c.Protocol.String(), Address: c.Address, Continued: c.Continued, Since: c.Since,
	})
	n.noteActivity(c, accesslog.Event{Kind: accesslog.Connect})
	if event := eventOf(connevents.Connected, broker.Disconnect{Connect: c}); c.Continued {
		n.monitor.Continue(event)
	} else {
		n.monitor.Note(event)
	}
	n.alerts.Note(f)
	n.alerts.NoteOpened(connectionOf(c))
}

func connectionOf(c broker.Connect) alert.Connection {
	return alert.Connection{Who: c.Who, Client: c.Client, Address: c.Address, Credential: c.Credential, Since: c.Since, KeepAlive: c.KeepAlive}
}

// noteDisconnect remembers that a client is not connected any more.
func (n *Node) noteDisconnect(d broker.Disconnect) {
	if d.Who.Org == quickstart.Org {
		return
	}
	n.presence.Note(presenceOf(d))
	n.noteEnd(d)
	n.monitor.Note(eventOf(connevents.Disconnected, d))
}

// noteSuperseded is noteDisconnect for a client that is already connected to another node.
func (n *Node) noteSuperseded(d broker.Disconnect) {
	if d.Who.Org != quickstart.Org {
		n.presence.Supersede(presenceOf(d))
		n.noteEnd(d)
	}
}

func presenceOf(d broker.Disconnect) presence.Event {
	e := presence.Event{Who: d.Who, Client: d.Client, Protocol: d.Protocol.String(), Address: d.Address, Cause: string(d.By), Reason: d.Reason, Since: d.Since}
	if e.Reason == "" && d.Code.IsError() {
		e.Reason = d.Code.String()
	}
	return e
}

// noteEnd records the end of a connection for clone detection and in the activity log.
func (n *Node) noteEnd(d broker.Disconnect) {
	n.alerts.NoteClosed(connectionOf(d.Connect))
	n.noteActivity(d.Connect, accesslog.Event{Kind: accesslog.Disconnect, Sent: d.Read.Messages, Received: d.Written.Messages})
}

// noteFailed has applications told that a client was refused.
func (n *Node) noteFailed(d broker.Disconnect) { n.monitor.Note(eventOf(connevents.Failed, d)) }

func eventOf(a connevents.Action, d broker.Disconnect) connevents.Event {
	return connevents.Event{Action: a, Who: d.Who, Client: d.Client, Address: d.Address, Protocol: d.Protocol, WebSocket: d.WebSocket, Since: d.Since,
		Credential: d.Credential, Certificate: d.Certificate,
		Lost: d.By == broker.ByNetwork, Code: d.Code, Reason: d.Reason, Err: d.Err, Read: connevents.Carried(d.Read), Written: connevents.Carried(d.Written)}
}
