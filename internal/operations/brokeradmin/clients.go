package brokeradmin

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/broker"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// A Client is a connection, or a persistent session without one.
type Client struct {
	ID       string // names the session; client identifiers are unique only for one principal
	ClientID string
	Who      auth.Principal

	Connected bool
	Since     time.Time // when it connected or, if it is offline, disconnected
	Address   string    // "" if it is offline, as is Protocol
	Protocol  string
	WebSocket bool

	Persistent    bool
	Subscriptions int64
	Queued        int64 // messages that it has not acknowledged

	session engine.SessionID
	queue   uint64 // 0 unless it is persistent
}

func newClient(id engine.SessionID) Client {
	clientID, _, _ := strings.Cut(id.Client, "\x00")
	return Client{ID: digest(id.Owner.String() + "\x00" + id.Client), ClientID: clientID, Who: id.Owner, session: id}
}

func (c *Client) setConnection(conn broker.Connect) {
	c.Connected, c.Since, c.Address = true, conn.Since, conn.Address
	c.Protocol, c.WebSocket = conn.Protocol.String(), conn.WebSocket
}

// sortText is the part of the client identifier by which lists are sorted.
func (c *Client) sortText() string { return c.ClientID[:min(len(c.ClientID), maxCursorText)] }

func (c *Client) compare(text, id string) int {
	return cmp.Or(strings.Compare(c.sortText(), text), strings.Compare(c.ID, id))
}

// A ClientQuery selects clients.
type ClientQuery struct {
	Search  string // a part of the client identifier, the principal's name or the address, in any case
	Device  string // "type:id": only the clients of this device or gateway
	Offline bool   // also persistent sessions without a connection
}

// clients returns all connections and persistent sessions that a may see.
func (s *Service) clients(ctx context.Context, a iam.Actor, org auth.OrgID) ([]Client, error) {
	visible, err := s.cfg.Access.VisibleClients(ctx, a, org)
	if err != nil {
		return nil, err
	}
	connections, err := s.cfg.Brokers().ListClients(ctx, org)
	if err != nil {
		return nil, err
	}
	var found []engine.Queue // the engine waits for the callback, so the callback only collects
	err = s.cfg.Engine.EachQueue(ctx, org, func(q engine.Queue) { found = append(found, q) })
	if err != nil {
		return nil, err
	}
	queues := make(map[engine.SessionID]engine.Queue, len(found))
	for _, q := range found {
		queues[q.Session] = q
	}
	var all []Client
	for _, conn := range connections {
		if !visible(conn.Who) {
			continue
		}
		c := newClient(conn.Session)
		c.setConnection(conn.Connect)
		c.Subscriptions, c.Queued = conn.Subscriptions, conn.Waiting
		if q, ok := queues[conn.Session]; ok {
			c.Persistent, c.Queued, c.queue = true, q.Messages, q.ID
			delete(queues, conn.Session)
		}
		all = append(all, c)
	}
	for id, q := range queues {
		if !visible(id.Owner) {
			continue
		}
		c := newClient(id)
		c.Since, c.Subscriptions = q.Since, q.Subscriptions
		c.Persistent, c.Queued, c.queue = true, q.Messages, q.ID
		all = append(all, c)
	}
	return all, nil
}

// ListClients returns a page of clients, sorted by client identifier, and the cursor of the next page.
func (s *Service) ListClients(ctx context.Context, a iam.Actor, org auth.OrgID, q ClientQuery, p iam.Page) ([]Client, string, error) {
	all, err := s.clients(ctx, a, org)
	if err != nil {
		return nil, "", err
	}
	size, err := p.Size()
	if err != nil {
		return nil, "", err
	}
	afterText, afterID, err := position(p, "clients")
	if err != nil {
		return nil, "", err
	}
	search := strings.ToLower(q.Search)
	has := func(text string) bool { return strings.Contains(strings.ToLower(text), search) }
	all = slices.DeleteFunc(all, func(c Client) bool {
		if c.compare(afterText, afterID) <= 0 || !c.Connected && !q.Offline {
			return true
		}
		if q.Device != "" && (c.Who.ID != q.Device || c.Who.Kind != auth.Device && c.Who.Kind != auth.Gateway) {
			return true
		}
		return !has(c.ClientID) && !has(c.Who.ID) && !has(c.Address)
	})
	slices.SortFunc(all, func(x, y Client) int { return x.compare(y.sortText(), y.ID) })
	page, next := iam.Cut(all, size, func(c Client) string { return iam.Cursor("clients", encodeText(c.sortText()), c.ID) })
	return page, next, nil
}

// A Disconnection names a client by one of ClientID and ID, and says what to do with it.
type Disconnection struct {
	ClientID    string
	ID          string // Client.ID
	DropSession bool   // also delete its persistent session, even if it is offline
}

// Disconnected says what Disconnect has done.
type Disconnected struct {
	Client         Client // as it was before
	Disconnected   bool   // false: it had no connection
	SessionDropped bool
}

// Disconnect ends a client's connection, and returns when it has ended. Its will is
// published, and nothing keeps it from connecting again.
func (s *Service) Disconnect(ctx context.Context, a iam.Actor, org auth.OrgID, d Disconnection) (Disconnected, error) {
	all, err := s.clients(ctx, a, org)
	if err != nil {
		return Disconnected{}, err
	}
	c, err := d.choose(all)
	if err != nil {
		return Disconnected{}, err
	}
	if err := s.cfg.Access.MayDisconnect(ctx, a, c.Who); err != nil {
		return Disconnected{}, err
	}
	drop := d.DropSession && c.Persistent
	detail := map[string]any{"owner": c.Who.String(), "address": c.Address, "drop_session": drop}
	if drop {
		// This loses acknowledged messages, so it needs the same permission as deleting the queue.
		if err := s.cfg.Access.May(ctx, a, org, rbac.OrgWrite, rbac.WholeOrg); err != nil {
			return Disconnected{}, err
		}
		detail["messages"] = c.Queued
	}
	if err := s.record(ctx, a, org, "client.disconnect", topic.Clip(c.ClientID), detail); err != nil {
		return Disconnected{}, err
	}
	// The connection ends first: deleting a session that is held would discard its will.
	ended, err := s.cfg.Brokers().DisconnectClient(ctx, c.session)
	if err != nil {
		return Disconnected{}, err
	}
	if drop {
		err := s.cfg.Engine.DeleteQueue(ctx, org, c.queue)
		if err != nil && errs.CodeOf(err) != errs.NotFound { // otherwise it has ended meanwhile
			return Disconnected{}, err
		}
	}
	return Disconnected{Client: c, Disconnected: ended, SessionDropped: drop}, nil
}

// choose returns the one client that d names.
func (d Disconnection) choose(all []Client) (Client, error) {
	if (d.ClientID == "") == (d.ID == "") {
		return Client{}, errs.E(errs.Invalid, "give either client_id or id; keepmq client list shows both")
	}
	name := topic.Clip(d.ClientID + d.ID)
	all = slices.DeleteFunc(all, func(c Client) bool {
		if d.ID != "" {
			return c.ID != d.ID
		}
		return c.ClientID != d.ClientID
	})
	if len(all) == 0 {
		return Client{}, errs.E(errs.NotFound, "client %q not found; keepmq client list --offline shows the clients", name)
	}
	if !d.DropSession {
		all = slices.DeleteFunc(all, func(c Client) bool { return !c.Connected })
	}
	switch len(all) {
	case 0:
		return Client{}, errs.E(errs.Conflict, "client %q is offline; --drop-session deletes its session", name)
	case 1:
		return all[0], nil
	}
	return Client{}, errs.E(errs.Conflict,
		"%d clients have the client id %q; find the one you mean with keepmq client list --offline, and name it with --id", len(all), name)
}
