package cli

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/keepmq/keepmq/client"
)

func clientCommand(e *env) *cobra.Command {
	return group("client", "MQTT connections and sessions", clientList(e), clientShow(e), clientReceivers(e), clientDisconnect(e))
}

func clientList(e *env) *cobra.Command {
	var q client.ListClientsQuery
	c := newCommand("list [SEARCH]", "List connected clients, or find them by client id, name or address", args(0, 1))
	pageFlags(c, &q.Limit, &q.After)
	c.Flags().BoolVar(&q.Offline, "offline", false, "also list persistent sessions without a connection")
	return e.withOrg(c, func(ctx context.Context, r *remote, a []string) error {
		q.Search = first(a...)
		head := []string{"CLIENT ID", "WHO", "ADDRESS", "PROTOCOL", "SINCE", "SUBSCRIPTIONS", "QUEUED", "ID"}
		return listOf(r.pagedAPI().ListClients(ctx, r.org, q)).printPage(e, head, clientRow)
	})
}

func clientRow(c client.MQTTClient) []string {
	if c.Websocket {
		c.Protocol += " over WebSocket"
	}
	if !c.Connected {
		c.Address, c.Protocol = "offline", "-"
	}
	return []string{c.ClientID, c.Principal, c.Address, c.Protocol, dayIfKnown(c.Since), fmt.Sprint(c.Subscriptions), fmt.Sprint(c.Queued), c.ID}
}

func clientDisconnect(e *env) *cobra.Command {
	var in client.ClientDisconnection
	c := newCommand("disconnect [CLIENT_ID]", "Disconnect a client; its will is published, and it may reconnect", args(0, 1))
	c.Example = "  keepmq client disconnect meter-7\n  keepmq client disconnect meter-7 --drop-session"
	c.Flags().StringVar(&in.ID, "id", "", "the ID from keepmq client list, if several clients have one client id")
	c.Flags().BoolVar(&in.DropSession, "drop-session", false, "also delete its subscriptions and queued messages, even if it is offline")
	yes := yesFlag(c)
	return withRun(c, func(ctx context.Context, a []string) error {
		in.ClientID = first(a...)
		if (in.ClientID == "") == (in.ID == "") {
			return hint("keepmq client list shows both", "name the client either by its client id or with --id")
		}
		r, err := e.inOrg(ctx)
		if err != nil {
			return err
		}
		if in.DropSession {
			if err := e.sure(*yes, "the subscriptions and queued messages of client "+in.ClientID+in.ID); err != nil {
				return err
			}
		}
		return answerOf(r.api().DisconnectClient(ctx, r.org, in)).print(e, e.printDisconnected)
	})
}

func (e *env) printDisconnected(x client.DisconnectedClient) error {
	name := fmt.Sprintf("%s (%s)", x.Client.ClientID, x.Client.Principal)
	text := "Disconnected " + name + ". Its will, if it has one, is published."
	if !x.Disconnected {
		text = name + " was not connected."
	}
	if x.SessionDropped {
		text += " Its session is deleted."
	}
	if err := e.done("%s", text); err != nil {
		return err
	}
	if !e.json {
		e.note("it may connect again; to keep it out, disable its user, device or API key, or use keepmq lock create")
	}
	return nil
}

func orgStats(e *env) *cobra.Command {
	head := []string{"TOPIC", "VALUE"}
	row := func(s client.BrokerStat) []string {
		return []string{s.Topic, fmt.Sprint(s.Value)}
	}
	return listCommand(e, "stats", "Show the statistics that MQTT clients get below $SYS", op.ListBrokerStats, head, row)
}
