package node

import (
	"context"
	"strings"

	"github.com/keepmq/keepmq/internal/base/background"
	"github.com/keepmq/keepmq/internal/broker"
	"github.com/keepmq/keepmq/internal/device/presence"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/incident/accesslog"
	"github.com/keepmq/keepmq/internal/incident/exposure"
	"github.com/keepmq/keepmq/internal/integration/quickstart"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// recordRights only logs a failure, since the server must start on a full disk too.
func (n *Node) recordRights(ctx context.Context) {
	if err := n.registry.Ledger.RecordRights(ctx); err != nil && ctx.Err() == nil {
		n.log.Error("cannot update the history of rights; retrying in a day", "err", err)
	}
}

// keepEvidence does the daily upkeep of the records behind reach, until ctx ends.
func (n *Node) keepEvidence(ctx context.Context) {
	background.Every(ctx, accesslog.Repeat, func() {
		told := 0
		n.broker.Retell(func(c broker.Connect) {
			n.noteActivity(c, accesslog.Event{Kind: accesslog.Connect})
			if told++; told%10_000 == 0 { // a large fleet would overflow the log's memory
				_ = n.activity.Write(ctx) // its Run retries, and logs why
			}
		})
		n.recordRights(ctx)
	})
}

// noteActivity records an event of a connection.
func (n *Node) noteActivity(c broker.Connect, e accesslog.Event) {
	if c.Who.Org == quickstart.Org || c.Who.Kind == auth.Anonymous {
		return
	}
	e.Who, e.Client, e.Address, e.Proof = c.Who, c.Client, c.Address, c.Credential
	// Of "cert:serial:authority:key", the serial number is enough.
	if _, rest, ok := strings.Cut(e.Proof, "cert:"); ok {
		serial, _, _ := strings.Cut(rest, ":")
		e.Proof = e.Proof[:len(e.Proof)-len(rest)+len(serial)]
	}
	if !c.Since.IsZero() {
		e.Since = c.Since.UnixMicro()
	}
	n.activity.Note(e)
}

func (n *Node) noteUse(u broker.Use) {
	e := accesslog.Event{Kind: accesslog.Publish, What: u.Topic}
	if u.Action == auth.Subscribe {
		e.Kind = accesslog.Subscribe
		n.services.Downlink.Subscribed(u.Who, u.Topic)
	} else {
		n.presence.Published(presence.Connection{Who: u.Who, Client: u.Client, Since: u.Since, Protocol: u.Protocol.String(), Address: u.Address}, u.Topic)
		n.history.Mapper.Seen(u.Who, u.Client, u.Topic)
	}
	n.noteActivity(u.Connect, e)
}

// noteRequest records that a person or an API key used a permission.
func (n *Node) noteRequest(a iam.Actor, org auth.OrgID, p rbac.Permission) {
	if a.Principal.Kind == auth.System || a.Address == "" {
		return
	}
	e := accesslog.Event{Kind: accesslog.Request, Who: a.Principal, Address: exposure.Host(a.Address), What: p.String()}
	e.Who.Org = org
	if a.Session != "" {
		e.Proof = "session:" + a.Session
	}
	n.activity.Note(e)
}
