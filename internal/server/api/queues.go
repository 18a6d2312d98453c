package api

import (
	"context"
	"time"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/server/queueadmin"
)

func (s *server) queueRoutes(r router) {
	get(r, "/orgs/{org}/queues", "list-queues", "List the queues of persistent sessions, fullest first", s.listQueues)
	act(r, "/orgs/{org}/queues/{id}/clear", "clear-queue", "Drop the messages that wait in a queue",
		byID[InQueue](s.queues.Clear, clearedQueueOf))
	remove(r, "/orgs/{org}/queues/{id}", "delete-queue", "End a persistent session, with its subscriptions and messages",
		doByID[InQueue](s.queues.Delete))
}

// Queue is the waiting messages of one persistent session.
type Queue struct {
	ID           string     `json:"id"`
	Principal    string     `json:"principal" doc:"Who owns the session, as kind:org:id."`
	Client       string     `json:"client" doc:"The client identifier."`
	Connected    bool       `json:"connected"`
	Disconnected *time.Time `json:"disconnected,omitempty" doc:"Since when the client is away."`
	Messages     int64      `json:"messages"`
	Bytes        int64      `json:"bytes"`
	Percent      int64      `json:"percent" doc:"How full it is, by the nearer of client.queue and client.queue_bytes."`
	Policy       string     `json:"policy" enum:"refuse,drop_oldest,end_session" doc:"What happens when it is full."`
	Dropped      int64      `json:"dropped" doc:"Messages dropped because it was full."`
}

// ClearedQueue is the result of emptying a queue.
type ClearedQueue struct {
	Dropped int64 `json:"dropped" doc:"Messages that were dropped."`
}

func clearedQueueOf(n int64) ClearedQueue { return ClearedQueue{n} }

// InQueue names a queue.
type InQueue struct {
	InOrg
	ID string `path:"id" maxLength:"100" doc:"The queue's ID."`
}

func (in InQueue) id() string { return in.ID }

func (s *server) listQueues(ctx context.Context, actor iam.Actor, in *struct {
	InOrg
	Limit int `query:"limit" minimum:"1" maximum:"500" default:"100" doc:"The maximum number of results."`
}) (*body[list[Queue]], error) {
	all, err := s.queues.List(ctx, actor, in.org(), in.Limit)
	if err != nil {
		return nil, err
	}
	out := &body[list[Queue]]{Body: list[Queue]{Items: []Queue{}}}
	for _, q := range all {
		x := Queue{ID: queueadmin.ID(q), Principal: q.Session.Owner.String(), Client: queueadmin.Client(q), Connected: q.Connected,
			Messages: q.Messages, Bytes: q.Bytes, Percent: q.Percent(), Policy: "refuse", Dropped: q.Dropped}
		if !q.Connected {
			x.Disconnected = new(utc(q.Since))
		}
		if q.DropOldest {
			x.Policy = "drop_oldest"
		} else if q.EndWhenFull {
			x.Policy = "end_session"
		}
		out.Body.Items = append(out.Body.Items, x)
	}
	return out, nil
}
