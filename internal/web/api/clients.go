package api

import (
	"context"
	"time"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/limits"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/operations/brokeradmin"
	"github.com/keepmq/keepmq/internal/operations/queueadmin"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// clientRoutes never have a client id in the path, since a client id can hold anything.
func (s *server) clientRoutes(r router) {
	get(r, "/orgs/{org}/clients", "list-clients", "List MQTT clients by client id", s.listClients)
	get(r, "/orgs/{org}/clients/detail", "get-client", "Show a client's subscriptions, queue and rates", s.getClient)
	get(r, "/orgs/{org}/clients/receivers", "list-receivers", "List the subscriptions that match a topic, and what each would get", s.listReceivers)
	act(r, "/orgs/{org}/clients/disconnect", "disconnect-client", "Disconnect a client; its will is published, and it may reconnect", s.disconnectClient)
	get(r, "/orgs/{org}/stats", "list-broker-stats", "Show the statistics that MQTT clients get below $SYS",
		byOrg(s.Broker.Stats, listOf(brokerStatOf)))
}

// MQTTClient is a connection, or a persistent session without one.
type MQTTClient struct {
	ID            string     `json:"id" doc:"Names the session. Unlike client_id, it is unique."`
	ClientID      string     `json:"client_id"`
	Principal     string     `json:"principal" doc:"Who it signed in as, as kind:org:id."`
	Connected     bool       `json:"connected"`
	Since         *time.Time `json:"since,omitempty" doc:"When it connected or, if it is offline, disconnected."`
	Address       string     `json:"address,omitempty"`
	Protocol      string     `json:"protocol,omitempty" doc:"The MQTT version."`
	WebSocket     bool       `json:"websocket"`
	Persistent    bool       `json:"persistent" doc:"Its session outlives the connection."`
	Subscriptions int64      `json:"subscriptions"`
	Queued        int64      `json:"queued" doc:"Messages that it has not acknowledged."`
}

// ClientDisconnection names a client to disconnect, by client_id or by id.
type ClientDisconnection struct {
	ClientID    string `json:"client_id,omitempty" doc:"Refused if several clients have it."`
	ID          string `json:"id,omitempty" maxLength:"100" doc:"The id from the list of clients."`
	DropSession bool   `json:"drop_session,omitempty" doc:"Also delete its subscriptions and queued messages, even if it is offline."`
}

// DisconnectedClient is the result of a ClientDisconnection.
type DisconnectedClient struct {
	Client         MQTTClient `json:"client" doc:"As it was before."`
	Disconnected   bool       `json:"disconnected" doc:"False if it had no connection."`
	SessionDropped bool       `json:"session_dropped"`
}

// BrokerStat is one statistic of an organisation.
type BrokerStat struct {
	Topic string `json:"topic" doc:"The topic on which MQTT clients get it."`
	Value int64  `json:"value"`
}

func brokerStatOf(stat brokeradmin.Stat) BrokerStat { return BrokerStat(stat) }

func newMQTTClient(c brokeradmin.Client) MQTTClient {
	return MQTTClient{
		ID: c.ID, ClientID: c.ClientID, Principal: c.Who.String(), Connected: c.Connected, Since: knownTime(c.Since),
		Address: c.Address, Protocol: c.Protocol, WebSocket: c.WebSocket,
		Persistent: c.Persistent, Subscriptions: c.Subscriptions, Queued: c.Queued,
	}
}

func (s *server) listClients(ctx context.Context, actor iam.Actor, in *struct {
	InOrg
	InPage
	Search  string `query:"search" maxLength:"1024" doc:"A part of the client id, the principal's name or the address."`
	Offline bool   `query:"offline" doc:"Also list persistent sessions without a connection."`
}) (*body[list[MQTTClient]], error) {
	query := brokeradmin.ClientQuery{Search: in.Search, Offline: in.Offline}
	page, next, err := s.Broker.ListClients(ctx, actor, in.org(), query, in.page())
	return replyPage(page, next, err, newMQTTClient)
}

func (s *server) disconnectClient(ctx context.Context, actor iam.Actor, in *inOrgBody[ClientDisconnection]) (*body[DisconnectedClient], error) {
	done, err := s.Broker.Disconnect(ctx, actor, in.org(), brokeradmin.Disconnection(in.Body))
	if err != nil {
		return nil, err
	}
	out := DisconnectedClient{Client: newMQTTClient(done.Client), Disconnected: done.Disconnected, SessionDropped: done.SessionDropped}
	return &body[DisconnectedClient]{Body: out}, nil
}

// MQTTSubscription is one topic filter of a client.
type MQTTSubscription struct {
	Filter            string `json:"filter" doc:"Without $share. On the standard topics, a device's filters include its type and id."`
	Group             string `json:"group,omitempty" doc:"The group of a shared subscription. Each principal has its own groups."`
	QoS               int64  `json:"qos"`
	NoLocal           bool   `json:"no_local" doc:"The client does not get its own messages."`
	RetainAsPublished bool   `json:"retain_as_published"`
	Identifier        int64  `json:"identifier,omitempty" doc:"The subscription identifier of MQTT 5."`
}

// ClientDetail is the state of a client's session and connection.
type ClientDetail struct {
	Client        MQTTClient         `json:"client"`
	ExpirySeconds int64              `json:"expiry_seconds,omitempty" doc:"How long a persistent session outlives its connection; absent if for ever."`
	Queue         ClientQueue        `json:"queue"`
	Traffic       []ClientTraffic    `json:"traffic" doc:"One item for each direction, or none if it is offline."`
	Subscriptions []MQTTSubscription `json:"subscriptions" doc:"One page, sorted by filter."`
	Hidden        int64              `json:"hidden,omitempty" doc:"Subscriptions that are left out, because they name devices that you may not see."`
	Next          string             `json:"next,omitempty" doc:"Pass it as after to get more subscriptions; absent on the last page."`
}

// ClientQueue is the messages on their way to a client.
type ClientQueue struct {
	ID           string     `json:"id,omitempty" doc:"Names the queue of a persistent session below /queues."`
	Waiting      int64      `json:"waiting" doc:"Messages that are still to be sent."`
	InFlight     int64      `json:"in_flight" doc:"Messages that it was sent and has not acknowledged."`
	MaxInFlight  int64      `json:"max_in_flight,omitempty" doc:"Absent if it is offline."`
	Bytes        int64      `json:"bytes" doc:"Of the messages that the server keeps for it."`
	UnreadBytes  int64      `json:"unread_bytes" doc:"Sent, but not taken by the network yet."`
	Percent      int64      `json:"percent" doc:"How full the queue of a persistent session is."`
	Oldest       *time.Time `json:"oldest,omitempty" doc:"When the first message in a persistent session's queue was published, if known."`
	Dropped      int64      `json:"dropped" doc:"Messages lost to a full queue, and those with QoS 0 that this connection was too slow for."`
	Policy       string     `json:"policy,omitempty" enum:"refuse,drop_oldest,end_session" doc:"What happens when the queue of a persistent session is full."`
	FirstDropped *time.Time `json:"first_dropped,omitempty" doc:"When the first message that a persistent session's queue dropped was published, if known."`
	LastDropped  *time.Time `json:"last_dropped,omitempty" doc:"When the last one was published, if known."`
	Withheld     int64      `json:"withheld" doc:"Messages not sent on this connection: not allowed, too large for the client, or expired."`
}

// ClientTraffic is what a connection has carried in one direction.
type ClientTraffic struct {
	Direction   string  `json:"direction" enum:"from_client,to_client"`
	Messages    int64   `json:"messages" doc:"Since it connected."`
	Bytes       int64   `json:"bytes" doc:"Of all packets, since it connected."`
	MessageRate float64 `json:"message_rate" doc:"Messages a second."`
	ByteRate    float64 `json:"byte_rate" doc:"Bytes a second."`
	RateSeconds float64 `json:"rate_seconds" doc:"The period that the rates are averages of: up to two minutes."`
}

// TopicReceiver is a subscription that matches a topic.
type TopicReceiver struct {
	ID           string           `json:"id" doc:"The id from the list of clients."`
	ClientID     string           `json:"client_id"`
	Principal    string           `json:"principal" doc:"Who it signed in as, as kind:org:id."`
	Connected    bool             `json:"connected"`
	Subscription MQTTSubscription `json:"subscription"`
	Outcome      string           `json:"outcome" enum:"delivered,queued,shared,standby,missed,withheld,full,blocked,conditional" doc:"For a message with QoS 1."`
	Reason       string           `json:"reason" doc:"The outcome in words."`
	Predicted    bool             `json:"predicted" doc:"Judged by its account's present rules. Those that it has when it connects decide."`
}

// TopicReceivers is a page of the subscriptions that match a topic.
type TopicReceivers struct {
	Items   []TopicReceiver `json:"items" doc:"Sorted by client id."`
	Next    string          `json:"next,omitempty" doc:"Pass it as after to get the next page; absent on the last."`
	Total   int64           `json:"total" doc:"Subscriptions on all pages, whatever their outcome."`
	Offline int64           `json:"offline" doc:"Of those, the ones without a connection."`
	Full    int64           `json:"full" doc:"Of those, the ones with a full queue."`
}

func newMQTTSubscription(s engine.Subscription) MQTTSubscription {
	return MQTTSubscription{
		Filter: s.Filter.String(), Group: s.Group, QoS: int64(s.QoS),
		NoLocal: s.NoLocal, RetainAsPublished: s.RetainAsPublished, Identifier: int64(s.ID),
	}
}

func newClientTraffic(d brokeradmin.ClientDetail, direction string, t brokeradmin.Throughput) ClientTraffic {
	return ClientTraffic{
		Direction: direction, Messages: int64(t.Total.Messages), Bytes: int64(t.Total.Bytes),
		MessageRate: d.PerSecond(t.Recent.Messages), ByteRate: d.PerSecond(t.Recent.Bytes), RateSeconds: d.RateSeconds(),
	}
}

func newClientDetail(d brokeradmin.ClientDetail) ClientDetail {
	q := d.Queue
	out := ClientDetail{
		Client:        newMQTTClient(d.Client),
		Queue:         ClientQueue{Waiting: q.Waiting, InFlight: q.InFlight, Bytes: q.Bytes, Oldest: knownTime(q.Oldest), Dropped: q.Dropped},
		Traffic:       []ClientTraffic{},
		Subscriptions: newList(d.Filters, "", newMQTTSubscription).Body.Items,
		Hidden:        d.Hidden,
		Next:          d.Next,
	}
	if d.Expiry != engine.Forever {
		out.ExpirySeconds = int64(d.Expiry.Seconds())
	}
	if q.Stored != nil {
		out.Queue.ID, out.Queue.Percent = queueadmin.ID(*q.Stored), q.Stored.Percent()
		out.Queue.Policy = queueadmin.Policy(*q.Stored)
		out.Queue.FirstDropped, out.Queue.LastDropped = knownTime(q.Stored.FirstDropped), knownTime(q.Stored.LastDropped)
	}
	if c := d.Connection; c != nil {
		out.Queue.MaxInFlight, out.Queue.UnreadBytes, out.Queue.Withheld = c.MaxInFlight, c.UnreadBytes, c.Withheld
		out.Traffic = []ClientTraffic{newClientTraffic(d, "from_client", c.From), newClientTraffic(d, "to_client", c.To)}
	}
	return out
}

func newTopicReceiver(r brokeradmin.Receiver) TopicReceiver {
	return TopicReceiver{
		ID: r.Client.ID, ClientID: r.Client.ClientID, Principal: r.Client.Who.String(), Connected: r.Client.Connected,
		Subscription: newMQTTSubscription(r.Subscription), Outcome: string(r.Outcome), Reason: r.Reason, Predicted: r.Predicted,
	}
}

func (s *server) getClient(ctx context.Context, actor iam.Actor, in *struct {
	InOrg
	InPage
	ClientID  string `query:"client_id" maxLength:"65535" doc:"Refused if several clients have it, and nothing else tells them apart."`
	ID        string `query:"id" maxLength:"100" doc:"The id from the list of clients."`
	Principal string `query:"principal" maxLength:"1024" doc:"As kind:org:id. Together with client_id, this is the fastest way."`
}) (*body[ClientDetail], error) {
	name := brokeradmin.ClientName{ID: in.ID, ClientID: in.ClientID, Principal: in.Principal}
	detail, err := s.Broker.InspectClient(ctx, actor, in.org(), name, in.page())
	if err != nil {
		return nil, err
	}
	return &body[ClientDetail]{Body: newClientDetail(detail)}, nil
}

func (s *server) listReceivers(ctx context.Context, actor iam.Actor, in *struct {
	InOrg
	InPage
	Topic string `query:"topic" maxLength:"65535" doc:"One topic, without wildcards. On the standard topics, as an application writes it."`
}) (*body[TopicReceivers], error) {
	found, err := s.Broker.Receivers(ctx, actor, in.org(), in.Topic, in.page())
	if err != nil {
		return nil, err
	}
	items := newList(found.Items, "", newTopicReceiver).Body.Items
	out := TopicReceivers{Items: items, Next: found.Next, Total: found.Total, Offline: found.Offline, Full: found.Full}
	return &body[TopicReceivers]{Body: out}, nil
}

func (s *server) clientLimitRoutes(r router) {
	get(r, "/orgs/{org}/client-limits", "list-client-limits", "List the API keys, MQTT users and bridges that have limits of their own",
		byPage(s.registry.Limits.Clients, clientLimitsOf))
	update(r, "/orgs/{org}/apps/{key}/limits", "update-app-limits", "Set or unset client.queue_full for one API key", s.updateAppLimits)
	update(r, "/orgs/{org}/users/{name}/limits", "update-user-limits", "Set or unset client.queue_full for one MQTT user", s.updateUserLimits)
	single(r, "/orgs/{org}/bridges/{name}/limits", "list-bridge-limits", "Show a bridge's limits and usage", s.listBridgeLimits)
	update(r, "/orgs/{org}/bridges/{name}/limits", "update-bridge-limits", "Set or unset client.queue_full for one bridge", s.updateBridgeLimits)
}

// ClientLimits has the limits that are set for one client alone.
type ClientLimits struct {
	Kind   string         `json:"kind" enum:"application,user,bridge"`
	Name   string         `json:"name" doc:"The API key, or the name of the MQTT user or the bridge."`
	Limits map[string]any `json:"limits" doc:"Values by limit name."`
}

func clientLimitsOf(c limits.Client) ClientLimits {
	kind, name := c.Name()
	return ClientLimits{Kind: kind, Name: name, Limits: c.Limits.Map()}
}

// updateClientLimits changes the limits of one client, and returns the limits that then apply to it.
func (s *server) updateClientLimits(ctx context.Context, actor iam.Actor, p auth.Principal, change LimitChange) (*body[list[Limit]], error) {
	if err := s.registry.Limits.SetClientLimits(ctx, actor, p, change); err != nil {
		return nil, err
	}
	return s.clientLimits(ctx, actor, p)
}

func (s *server) updateAppLimits(ctx context.Context, actor iam.Actor, in *struct {
	InApp
	Body LimitChange `doc:"Values by limit name; null unsets a limit."`
}) (*body[list[Limit]], error) {
	return s.updateClientLimits(ctx, actor, auth.Principal{Org: in.org(), Kind: auth.Application, ID: in.Key}, in.Body)
}

func (s *server) updateUserLimits(ctx context.Context, actor iam.Actor, in *struct {
	InUser
	Body LimitChange `doc:"Values by limit name; null unsets a limit."`
}) (*body[list[Limit]], error) {
	return s.updateClientLimits(ctx, actor, auth.Principal{Org: in.org(), Kind: auth.User, ID: in.Name}, in.Body)
}

func (s *server) listBridgeLimits(ctx context.Context, actor iam.Actor, in *InBridge) (*body[list[Limit]], error) {
	b, err := s.registry.Applications.Bridge(ctx, actor, in.org(), in.Name)
	if err != nil {
		return nil, err
	}
	return s.clientLimits(ctx, actor, b.Principal())
}

func (s *server) updateBridgeLimits(ctx context.Context, actor iam.Actor, in *struct {
	InBridge
	Body LimitChange `doc:"Values by limit name; null unsets a limit."`
}) (*body[list[Limit]], error) {
	b, err := s.registry.Applications.Bridge(ctx, actor, in.org(), in.Name)
	if err != nil {
		return nil, err
	}
	return s.updateClientLimits(ctx, actor, b.Principal(), in.Body)
}
