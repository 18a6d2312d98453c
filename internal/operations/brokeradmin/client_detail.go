package brokeradmin

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/broker"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// A ClientName names a client by any of its fields. With both ClientID and Principal, it is
// found without listing the organisation's clients.
type ClientName struct {
	ID        string // Client.ID
	ClientID  string
	Principal string // kind:org:id
}

func (n ClientName) matches(c Client) bool {
	return (n.ID == "" || n.ID == c.ID) &&
		(n.ClientID == "" || n.ClientID == c.ClientID) &&
		(n.Principal == "" || n.Principal == c.Who.String())
}

// ClientDetail is the state of a client's session and connection.
type ClientDetail struct {
	Client
	Expiry     time.Duration // how long a persistent session outlives its connection, or engine.Forever
	Queue      ClientQueue
	Connection *broker.ClientState // nil if it is offline, or its broker cannot say

	Filters []engine.Subscription // one page of its subscriptions, sorted by filter
	Next    string                // the cursor of the next page
	Hidden  int64                 // subscriptions that name devices which the caller may not see
}

// A ClientQueue is the messages on their way to a client, on disk and in memory.
type ClientQueue struct {
	Waiting, InFlight int64
	Bytes             int64
	Oldest            time.Time     // zero: unknown
	Dropped           int64         // by a full queue, or because this connection was too slow
	Stored            *engine.Queue // nil unless the session is persistent
}

// PerSecond returns a count of the connection's recent traffic as a rate.
func (d ClientDetail) PerSecond(count uint64) float64 {
	return float64(count) / d.RateSeconds()
}

// RateSeconds returns the period that a connection's rates are averages of.
func (d ClientDetail) RateSeconds() float64 { return max(d.Connection.Period.Seconds(), 1) }

// A Throughput is the traffic of a connection in one direction.
type Throughput = broker.Throughput

// InspectClient returns one client, connected or not, with a page of its subscriptions.
func (s *Service) InspectClient(ctx context.Context, a iam.Actor, org auth.OrgID, name ClientName, p iam.Page) (ClientDetail, error) {
	visible, err := s.cfg.Access.VisibleClients(ctx, a, org)
	if err != nil {
		return ClientDetail{}, err
	}
	filters, err := newPageBuilder[engine.Subscription]("subscriptions", p)
	if err != nil {
		return ClientDetail{}, err
	}
	info, err := s.findSession(ctx, a, org, name, visible)
	if err != nil {
		return ClientDetail{}, err
	}
	var states []broker.ClientState
	if info.Queue.Connected {
		states, err = s.cfg.Brokers().InspectClients(ctx, broker.Inquiry{Org: org, Sessions: []engine.SessionID{info.Queue.Session}})
		if err != nil {
			return ClientDetail{}, err
		}
	}
	d := newClientDetail(info)
	if len(states) > 0 {
		d.addConnection(&states[0])
	}
	for _, sub := range info.Subscriptions {
		if namesHiddenDevice(org, sub.Filter.String(), visible) {
			d.Hidden++
			continue
		}
		filters.add(sub, sub.Filter.String(), sub.Group)
	}
	d.Filters, d.Next = filters.page()
	return d, nil
}

// findSession returns the one session that has the name and that a may see.
func (s *Service) findSession(
	ctx context.Context, a iam.Actor, org auth.OrgID, name ClientName, visible func(auth.Principal) bool,
) (engine.SessionInfo, error) {
	if name == (ClientName{}) {
		return engine.SessionInfo{}, errs.E(errs.Invalid, "give client_id, id or principal; keepmq client list shows them")
	}
	id := engine.SessionID{Owner: records.ParseLogged(name.Principal), Client: name.ClientID}
	if id.Client != "" && id.Owner.Org == org && visible(id.Owner) && name.matches(newClient(id)) {
		info, err := s.cfg.Engine.Inspect(ctx, id)
		if err == nil || errs.CodeOf(err) != errs.NotFound {
			return info, err
		}
		// Connections that share a client id have sessions with generated names.
	}
	all, err := s.clients(ctx, a, org)
	if err != nil {
		return engine.SessionInfo{}, err
	}
	all = slices.DeleteFunc(all, func(c Client) bool { return !name.matches(c) })
	switch len(all) {
	case 0:
		return engine.SessionInfo{}, errs.E(errs.NotFound, "client not found; keepmq client list --offline shows the clients")
	case 1:
		return s.cfg.Engine.Inspect(ctx, all[0].session)
	}
	return engine.SessionInfo{}, errs.E(errs.Conflict,
		"%d clients have this name; find the one you mean with keepmq client list --offline, and name it with --id", len(all))
}

func newClientDetail(info engine.SessionInfo) ClientDetail {
	q := info.Queue
	d := ClientDetail{Client: newClient(q.Session)}
	d.Connected, d.Since, d.Subscriptions = q.Connected, q.Since, q.Subscriptions
	if info.Persistent {
		d.Persistent, d.Expiry, d.Queued = true, info.Expiry, q.Messages
		d.Queue = ClientQueue{Waiting: q.Messages, Bytes: q.Bytes, Oldest: info.Oldest, Dropped: q.Dropped, Stored: &q}
	}
	return d
}

func (d *ClientDetail) addConnection(state *broker.ClientState) {
	d.Connection = state
	d.setConnection(state.Connection)
	q := &d.Queue
	q.InFlight = state.InFlight
	q.Waiting = max(q.Waiting-state.InFlight, 0) + state.Waiting // a stored queue includes what is in flight
	q.Bytes += state.WaitingBytes
	q.Dropped += state.Dropped
	d.Queued = q.Waiting + q.InFlight
}

// namesHiddenDevice reports whether a topic or filter has the id of a device that is not visible.
// A gateway in the caller's group may subscribe for devices outside it.
func namesHiddenDevice(org auth.OrgID, filter string, visible func(auth.Principal) bool) bool {
	levels := strings.SplitN(filter, "/", 6)
	if len(levels) < 5 || levels[1] != "type" || levels[3] != "id" || levels[4] == "+" || levels[4] == "#" {
		return false
	}
	return !visible(auth.Principal{Org: org, Kind: auth.Device, ID: levels[2] + ":" + levels[4]})
}
