package api

import (
	"context"
	"time"

	"github.com/keepmq/keepmq/internal/device/command"
	"github.com/keepmq/keepmq/internal/iam"
)

// broadcastsRoute ends the path to which broadcasts are posted.
const broadcastsRoute = "/command-broadcasts"

func (s *server) broadcastRoutes(r router) {
	act(r, "/orgs/{org}/command-broadcasts", "start-command-broadcast", "Queue a command for any number of devices, in the background", s.startBroadcast)
	get(r, "/orgs/{org}/command-broadcasts", "list-command-broadcasts", "List commands to many devices, newest first", s.listBroadcasts)
	get(r, "/orgs/{org}/command-broadcasts/{id}", "get-command-broadcast", "Show how many of a broadcast's commands have each status",
		byID[InBroadcast](s.Commands.Broadcast, broadcastOf))
	act(r, "/orgs/{org}/command-broadcasts/{id}/cancel", "cancel-command-broadcast", "Cancel all pending commands of a broadcast",
		byID[InBroadcast](s.Commands.CancelBroadcast, broadcastOf))
}

// CommandBroadcast is one command to the devices of a group, a type or a condition.
type CommandBroadcast struct {
	ID       string         `json:"id"`
	Name     string         `json:"name"`
	Group    string         `json:"group,omitempty"`
	Type     string         `json:"type,omitempty"`
	Where    string         `json:"where,omitempty"`
	Sender   string         `json:"sender"`
	State    string         `json:"state" enum:"queueing,queued,cancelled,stopped" doc:"Queued says that every device has been given its command."`
	Reason   string         `json:"reason,omitempty" doc:"Why it was stopped."`
	Total    int            `json:"total" doc:"How many commands it has so far."`
	Commands map[string]int `json:"commands" doc:"How many of them have each status."`
	Created  time.Time      `json:"created"`
	Expires  *time.Time     `json:"expires,omitempty" doc:"When the last of them expires."`

	AwaitingReply map[string]int `json:"awaiting_reply" doc:"How many of the sent and of the delivered ones can still get a reply."`
}

func broadcastOf(b command.Broadcast) CommandBroadcast {
	return CommandBroadcast{
		ID: b.ID, Name: b.Request.Name, Group: b.Request.Group, Type: b.Request.Type, Where: b.Request.Where, Sender: b.Sender,
		State: b.State, Reason: b.Reason, Total: b.Total, Commands: byStatus(b.Counts), AwaitingReply: byStatus(b.AwaitingReply),
		Created: utc(b.Created), Expires: optional(b.Expires),
	}
}

func byStatus(counts map[command.Status]int) map[string]int {
	out := map[string]int{}
	for status, n := range counts {
		out[string(status)] = n
	}
	return out
}

// InBroadcast names a broadcast in a path.
type InBroadcast struct {
	InOrg
	ID string `path:"id" maxLength:"36" doc:"The broadcast."`
}

func (in InBroadcast) id() string { return in.ID }

func (s *server) startBroadcast(ctx context.Context, actor iam.Actor, in *inOrgBody[NewCommand]) (*body[CommandBroadcast], error) {
	r, err := in.Body.request()
	if err != nil {
		return nil, err
	}
	b, err := s.Commands.StartBroadcast(ctx, actor, in.org(), r)
	return reply(b, err, broadcastOf)
}

func (s *server) listBroadcasts(ctx context.Context, actor iam.Actor, in *inOrgPage) (*body[list[CommandBroadcast]], error) {
	all, next, err := s.Commands.Broadcasts(ctx, actor, in.org(), in.page())
	return replyPage(all, next, err, broadcastOf)
}
