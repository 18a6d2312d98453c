package node

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"
)

// A task runs while a Node does. If it fails, the Node stops.
type task struct {
	name string
	run  func(context.Context) error
}

func (n *Node) addTask(name string, run func(context.Context) error) {
	n.tasks = append(n.tasks, task{name, run})
}

// addCommonWork adds the tasks and the loops that control has in every way of running.
func (n *Node) addCommonWork() {
	n.addTask("state", n.keepDatabase)
	n.addTask("mqtt", n.front.run)
	n.serveHTTPS("https", n.httpsListener)
	n.loops = append(n.loops,
		n.tls.keepCertificate,
		n.tls.certificates.Run,
		n.watchLimits,
		n.homes.Run,
		n.manage.Run,
		n.services.Run,
		n.bridges.Run,
		n.presence.Run,
		n.usageLog.Run,
		n.monitor.Run,
		n.fleet.Run,
		n.latest.Run,
		n.twin.Run,
		n.trace.Run,
		n.registry.Refusals.KeepRefusals,
		n.registry.Credentials.KeepUses,
		n.registry.Credentials.KeepKeys,
		n.registry.Logins.Run,
		n.registry.Authorities.KeepLists,
		n.registry.Authorities.KeepStatuses,
		n.registry.Locks.EndLocks,
		n.alerts.WatchCertificates,
		n.alerts.Run,
		n.resolveAlerts,
		n.post.Run,
		n.registry.People.AnswerForgotten,
		n.tendFolder,
		n.backups.Run,
		n.queues.Warn,
		n.queues.FollowPolicy,
		n.activity.Run,
		n.keepEvidence,
		n.keepSealing,
		n.keepAudit,
		func(ctx context.Context) { n.alerts.Watch(ctx, n.broker.Traffic) },
	)
	if n.shared != nil {
		n.loops = append(n.loops, n.shared.run)
		n.addTask("mqtt on the port of https", func(ctx context.Context) error { return n.front.serve(ctx, n.shared.mqtt) })
	}
	if n.link != nil {
		n.loops = append(n.loops, n.link.Run)
	}
	if n.config.Edge.Enabled {
		n.loops = append(n.loops, n.keepEdge)
	}
}

// Run serves until ctx ends, then drains: it stops accepting, tells every
// client, and returns when all is written and closed. It is called once.
func (n *Node) Run(ctx context.Context) error {
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	var parts sync.WaitGroup
	// History and routes go on until the clients have gone.
	consuming, stopConsuming := context.WithCancel(context.WithoutCancel(ctx))
	defer stopConsuming()
	n.services.Deliveries.StopAfter(consuming.Done())
	n.history.Start(ctx)
	parts.Go(func() { n.history.Run(consuming) })
	parts.Go(func() { n.alarms.Run(consuming) })
	n.addCommonWork()
	for _, loop := range n.loops {
		parts.Go(func() { loop(ctx) })
	}
	for _, t := range n.tasks {
		parts.Go(func() {
			if err := t.run(ctx); err != nil && ctx.Err() == nil {
				stop(fmt.Errorf("%s: %w", t.name, err))
			}
		})
	}
	<-ctx.Done()
	cause := context.Cause(ctx)
	if errors.Is(cause, context.Canceled) {
		cause = nil
	}
	close(n.stopping)
	n.log.Info("stopping: telling clients and writing what is left")
	err := errors.Join(cause, n.front.drain(ctx, stopConsuming))
	n.drained()
	parts.Wait()
	n.writeLast(ctx)
	return errors.Join(err, n.Close())
}

// writeLast stores what the parts still hold in memory after the last client has gone.
func (n *Node) writeLast(ctx context.Context) {
	last, stopLast := context.WithTimeout(context.WithoutCancel(ctx), 5*time.Second)
	defer stopLast()
	if e := n.registry.Credentials.StoreUses(last); e != nil { // nobody connects any more
		n.log.Error("cannot store when tokens were last used", "err", e)
	}
	if e := n.presence.Close(last); e != nil {
		n.log.Error("cannot store the last disconnects and usage", "err", e)
	}
	if e := n.usageLog.Close(last); e != nil {
		n.log.Error("cannot store the last minute's usage", "err", e)
	}
	if e := n.activity.Write(last); e != nil {
		n.log.Error("cannot write the end of the activity log", "err", e)
	}
}
