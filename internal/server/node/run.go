package node

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/keepmq/keepmq/internal/base/health"
)

// A task runs while a Node does. If it fails, the Node stops.
type task struct {
	name string
	run  func(context.Context) error
}

func (n *Node) addTask(name string, run func(context.Context) error) {
	n.tasks = append(n.tasks, task{name, run})
}

// A loop is like a task, but cannot fail the Node. Its jobs report their health under its part.
type loop struct {
	part string // completes "the work on …"
	run  func(context.Context)
}

func (n *Node) addLoop(part string, run func(context.Context)) {
	n.loops = append(n.loops, loop{part, run})
}

// addCommonWork adds the tasks and the loops that control has in every way of running.
func (n *Node) addCommonWork() {
	n.addTask("state", n.keepDatabase)
	n.addTask("mqtt", n.front.run)
	n.serveHTTPS("https", n.httpsListener)
	n.loops = append(n.loops, []loop{
		{"health checks", n.keepChecking},
		{"health checks", n.control.reporter.Run},
		{"server certificates", n.tls.keepCertificate},
		{"server certificates", n.tls.certificates.Run},
		{"limits", n.watchLimits},
		{"homes", n.homes.Run},
		{"device management", n.manage.Run},
		{"services", n.services.Run}, // it names each
		{"bridges", n.bridges.Run},
		{"presence", n.presence.Run},
		{"usage", n.usageLog.Run},
		{"connection events", n.monitor.Run},
		{"device jobs", n.fleet.Run},
		{"latest events", n.latest.Run},
		{"device state", n.twin.Run},
		{"traces", n.trace.Run},
		{"refusals", n.registry.Refusals.KeepRefusals},
		{"credentials", n.registry.Credentials.KeepUses},
		{"token issuers", n.registry.Credentials.KeepKeys},
		{"login services", n.registry.Logins.Run},
		{"revocation lists", n.registry.Authorities.KeepLists},
		{"revocation lists", n.registry.Authorities.KeepStatuses},
		{"locks", n.registry.Locks.EndLocks},
		{"alerts", n.alerts.WatchCertificates},
		{"alerts", n.alerts.WatchMemberships},
		{"alerts", n.alerts.Run},
		{"alerts", n.resolveAlerts},
		{"alerts", func(ctx context.Context) { n.alerts.Watch(ctx, n.broker.Traffic) }},
		{"e-mail", n.post.Run},
		{"e-mail", n.registry.People.AnswerForgotten},
		{"the data folder", n.tendFolder},
		{"backups", n.backups.Run},
		{"queues", n.queues.Warn},
		{"queues", n.queues.FollowPolicy},
		{"the activity log", n.activity.Run},
		{"the activity log", n.keepEvidence},
		{"encryption", n.keepSealing},
		{"the audit log", n.keepAudit},
	}...)
	if n.shared != nil {
		n.addLoop("the shared port", n.shared.run)
		n.addTask("mqtt on the port of https", func(ctx context.Context) error { return n.front.serve(ctx, n.shared.mqtt) })
	}
	if n.link != nil {
		n.addLoop("the link to the certificate authority", n.link.Run)
	}
	if n.config.Edge.Enabled {
		n.addLoop("this machine's sensors", n.keepEdge)
	}
}

// Run serves until ctx ends or a store fails, then drains: it stops accepting, tells every client,
// and returns when all is written and closed, or the disk does not allow that. It is called once.
func (n *Node) Run(ctx context.Context) error { return runWatched(ctx, n.health, n.folder, n.run) }

// run is Run in a process that is being watched already.
func (n *Node) run(ctx context.Context) error {
	ctx, stop := context.WithCancelCause(health.NewContext(ctx, &n.health.Tracker))
	defer stop(nil)
	defer n.endParts()
	var parts sync.WaitGroup
	// History and routes go on until the clients have gone.
	consuming, stopConsuming := context.WithCancel(context.WithoutCancel(ctx))
	defer stopConsuming()
	n.services.Deliveries.StopAfter(consuming.Done())
	n.history.Start(ctx)
	parts.Go(func() { n.history.Run(health.Named(consuming, "the history")) })
	parts.Go(func() { n.alarms.Run(health.Named(consuming, "alarms")) })
	n.addCommonWork()
	for _, l := range n.loops {
		parts.Go(func() { l.run(health.Named(ctx, l.part)) })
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
	var writing sync.WaitGroup // together, so that a large fleet's reports leave time for the others
	for failure, write := range map[string]func(context.Context) error{
		"cannot store when tokens were last used":     n.registry.Credentials.StoreUses,
		"cannot store the last disconnects and usage": n.presence.Close,
		"cannot store the last minute's usage":        n.usageLog.Close,
		"cannot write the end of the activity log":    n.activity.Write,
		"cannot store the latest events":              n.latest.Write,
	} {
		writing.Go(func() {
			if err := write(last); err != nil {
				n.log.Error(failure, "err", err)
			}
		})
	}
	writing.Wait()
}
