package api

import (
	"context"
	"time"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/operations/brokeradmin"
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
