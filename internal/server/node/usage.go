package node

import (
	"context"
	"iter"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/broker"
	"github.com/keepmq/keepmq/internal/iam/limits"
	"github.com/keepmq/keepmq/internal/integration/quickstart"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/quota"
	"github.com/keepmq/keepmq/internal/notify/alert"
	"github.com/keepmq/keepmq/internal/operations/usage"
)

// usage returns how much of its limits an organisation uses now or, unless typ
// is empty, the devices of a type.
func (n *Node) usage(ctx context.Context, org auth.OrgID, typ string) (map[quota.Limit]int64, error) {
	u := n.broker.Usage(org)
	if typ != "" {
		t := u.Types[typ]
		return map[quota.Limit]int64{quota.TypeConnections: t.Connections, quota.TypeMessageRate: t.Rate.Messages, quota.TypeByteRate: t.Rate.Bytes}, nil
	}
	kept, err := n.engine.Stats(ctx, auth.Principal{Org: org})
	if err != nil {
		return nil, err
	}
	stored, err := n.services.Artifacts.Bytes(ctx, org)
	if err != nil {
		return nil, err
	}
	recorded, channels, err := n.historyUsage(ctx, org)
	if err != nil && errs.CodeOf(err) != errs.Unavailable { // the rest is of use while the history role is away
		return nil, err
	}
	used := map[quota.Limit]int64{
		quota.OrgConnections:     u.Connections,
		quota.OrgMessageRate:     u.Rate.Messages,
		quota.OrgByteRate:        u.Rate.Bytes,
		quota.OrgSessions:        kept.Persistent,
		quota.OrgSubscriptions:   kept.Subscriptions,
		quota.OrgQueue:           kept.Queued,
		quota.OrgQueueBytes:      kept.QueuedBytes,
		quota.OrgRetained:        kept.Retained,
		quota.OrgRetainedBytes:   kept.RetainedBytes,
		quota.OrgWillBytes:       u.WillBytes,
		quota.OrgArtifactBytes:   stored,
		quota.OrgHistoryBytes:    recorded,
		quota.OrgHistoryChannels: channels,
	}
	used[quota.OrgOCSPCertificates] = n.registry.Authorities.FollowedCertificates(org)
	for limit, count := range map[quota.Limit]func(context.Context, auth.OrgID) (int64, error){
		quota.OrgStateBytes:     n.services.Desired.Bytes,
		quota.OrgThings:         n.twin.CountThings,
		quota.OrgGatewayDevices: n.registry.Devices.MostAttached,
		quota.OrgGroups:         n.registry.Devices.GroupsUsed,
		quota.OrgRoutes:         n.services.Routes.Count,
	} {
		used[limit], err = count(ctx, org)
		if err != nil {
			return nil, err
		}
	}
	return used, nil
}

func (n *Node) historyUsage(ctx context.Context, org auth.OrgID) (bytes, channels int64, err error) {
	bytes, err = n.series.Bytes(ctx, org)
	if err != nil {
		return 0, 0, err
	}
	channels, err = n.series.Channels(ctx, org)
	return bytes, channels, err
}

// watchLimits alerts organisations that come near a limit, until ctx ends.
func (n *Node) watchLimits(ctx context.Context) {
	warn := func(ctx context.Context, org auth.OrgID, limit quota.Limit, summary string) error {
		return n.alerts.Raise(ctx, alert.Alert{Org: org, Rule: "limit.near", Subject: limit.String(), Summary: summary})
	}
	watch := limits.Watch{Limits: n.registry.Limits, Usage: n.usage, Warn: warn}
	isNear := func(ctx context.Context, a alert.Alert) (bool, error) {
		_, _, err := n.historyUsage(ctx, a.Org) // usage counts a history that is away as empty
		return watch.IsNear(a.Org, a.Subject), err
	}
	watch.Checked = func(ctx context.Context) error { return n.alerts.Recheck(ctx, isNear, "limit.near") }
	watch.Run(ctx, n.log)
}

// clientUsage returns how much of its limits one device, API key or MQTT user uses now.
func (n *Node) clientUsage(ctx context.Context, p auth.Principal) (map[quota.Limit]int64, error) {
	u := n.broker.UsageOf(p)
	kept, err := n.engine.Stats(ctx, p)
	if err != nil {
		return nil, err
	}
	return map[quota.Limit]int64{
		quota.ClientConnections:   u.Connections,
		quota.ClientMessageRate:   u.Rate.Messages,
		quota.ClientByteRate:      u.Rate.Bytes,
		quota.ClientInflight:      u.Inflight,
		quota.ClientOutbound:      u.Outbound,
		quota.ClientSubscriptions: kept.Most.Subscriptions,
		quota.ClientQueue:         kept.Most.Queued,
		quota.ClientQueueBytes:    kept.Most.QueuedBytes,
	}, nil
}

// limitEvents returns who of an organisation reached which limit, latest first.
func (n *Node) limitEvents(org auth.OrgID) []quota.Event { return n.limitLog.Events(string(org)) }

// counted returns what is counted of each organisation of which somebody was connected.
func (n *Node) counted() iter.Seq2[auth.OrgID, usage.Counters] {
	return func(yield func(auth.OrgID, usage.Counters) bool) {
		for org, t := range n.broker.AllTotals() {
			if org != quickstart.Org && !yield(org, n.counters(org, t)) {
				return
			}
		}
	}
}

func (n *Node) countedOf(org auth.OrgID) usage.Counters {
	return n.counters(org, n.broker.Totals(org))
}

func (n *Node) counters(org auth.OrgID, t broker.Totals) usage.Counters {
	kept, err := n.engine.Stats(context.Background(), auth.Principal{Org: org})
	if err != nil {
		n.log.Error("cannot count an organisation's stored data", "org", org, "err", err)
	}
	return usage.Counters{Connections: t.Connections, In: t.In, Out: t.Out, Bytes: t.Bytes, Stored: kept.QueuedBytes + kept.RetainedBytes}
}
