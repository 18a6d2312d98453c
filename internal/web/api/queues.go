package api

import (
	"context"
	"time"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/operations/queueadmin"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

func (s *server) queueRoutes(r router) {
	get(r, "/orgs/{org}/queues", "list-queues", "List the queues of persistent sessions, fullest first", s.listQueues)
	act(r, "/orgs/{org}/queues/{id}/clear", "clear-queue", "Drop the messages that wait in a queue",
		byID[InQueue](s.Queues.Clear, clearedQueueOf))
	act(r, "/orgs/{org}/queues/delete", "delete-offline-queues", "End the offline sessions of a user, or those that have been offline for some time",
		s.deleteOfflineQueues)
	remove(r, "/orgs/{org}/queues/{id}", "delete-queue", "End a persistent session, with its subscriptions and messages",
		doByID[InQueue](s.Queues.Delete))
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
	Dropped      int64      `json:"dropped" doc:"Messages dropped for lack of room in it, or in the organisation's queues."`
	FirstDropped *time.Time `json:"first_dropped,omitempty" doc:"When the first of the dropped messages was published, if known."`
	LastDropped  *time.Time `json:"last_dropped,omitempty" doc:"When the last of them was published, if known."`
}

func queueOf(q engine.Queue) Queue {
	x := Queue{
		ID: queueadmin.ID(q), Principal: q.Session.Owner.String(), Client: queueadmin.Client(q), Connected: q.Connected,
		Messages: q.Messages, Bytes: q.Bytes, Percent: q.Percent(), Policy: queueadmin.Policy(q),
		Dropped: q.Dropped, FirstDropped: knownTime(q.FirstDropped), LastDropped: knownTime(q.LastDropped),
	}
	if !q.Connected {
		x.Disconnected = new(utc(q.Since))
	}
	return x
}

// OfflineQueueFilter selects offline sessions. They must match every field that is given, and one is required.
type OfflineQueueFilter struct {
	OfflineSeconds *int64  `json:"offline_seconds,omitempty" minimum:"1" maximum:"315360000" doc:"Only those that have been offline for at least so long."`
	User           *string `json:"user,omitempty" minLength:"1" maxLength:"1024" doc:"Only those of this MQTT user."`
	DryRun         bool    `json:"dry_run,omitempty" doc:"Describe them, and delete nothing."`
}

// DeletedQueues describes the sessions that were ended or, in a dry run, would be. Those of bridges are never among them.
type DeletedQueues struct {
	Sessions int64   `json:"sessions"`
	Messages int64   `json:"messages" doc:"That waited in them."`
	Fullest  []Queue `json:"fullest" doc:"Up to 20 of them."`
}

func (s *server) deleteOfflineQueues(ctx context.Context, actor iam.Actor, in *inOrgBody[OfflineQueueFilter]) (*body[DeletedQueues], error) {
	var filter queueadmin.OfflineFilter
	if seconds := in.Body.OfflineSeconds; seconds != nil {
		filter.For = time.Duration(*seconds) * time.Second
	}
	if user := in.Body.User; user != nil {
		filter.User = *user
	}
	deleted, err := s.Queues.DeleteOffline(ctx, actor, in.org(), filter, in.Body.DryRun)
	return reply(deleted, err, func(x queueadmin.Offline) DeletedQueues {
		return DeletedQueues{Sessions: x.Sessions, Messages: x.Messages, Fullest: newList(x.Fullest, "", queueOf).Body.Items}
	})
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
	all, err := s.Queues.List(ctx, actor, in.org(), in.Limit)
	if err != nil {
		return nil, err
	}
	return newList(all, "", queueOf), nil
}
