package services

import (
	"context"
	"iter"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/broker"
	"github.com/keepmq/keepmq/internal/iam/limits"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/integration/quickstart"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/quota"
	"github.com/keepmq/keepmq/internal/notify/alert"
	"github.com/keepmq/keepmq/internal/operations/usage"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// A Meter reports how much of their limits organisations and clients use now.
type Meter interface {
	// Usage returns the usage of an organisation or, unless typ is empty, of its devices of that type.
	Usage(ctx context.Context, org auth.OrgID, typ string) (map[quota.Limit]int64, error)
	// ClientUsage returns the usage of one device, API key or MQTT user.
	ClientUsage(context.Context, auth.Principal) (map[quota.Limit]int64, error)
	// LimitEvents returns which clients of an organisation have reached which limit, latest first.
	LimitEvents(auth.OrgID) []quota.Event
}

// meter is the Meter that asks the brokers, the stores and the services.
type meter struct{ *Set }

// Usage implements Meter.
func (s meter) Usage(ctx context.Context, org auth.OrgID, typ string) (map[quota.Limit]int64, error) {
	u := s.Brokers().Usage(org)
	if typ != "" {
		t := u.Types[typ]
		return map[quota.Limit]int64{quota.TypeConnections: t.Connections, quota.TypeMessageRate: t.Rate.Messages, quota.TypeByteRate: t.Rate.Bytes}, nil
	}
	kept, err := s.Engine.Stats(ctx, auth.Principal{Org: org})
	if err != nil {
		return nil, err
	}
	stored, err := s.Artifacts.Bytes(ctx, org)
	if err != nil {
		return nil, err
	}
	recorded, channels, err := s.historyUsage(ctx, org)
	if err != nil && errs.CodeOf(err) != errs.Unavailable { // the other figures are still useful while the history role is down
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
	used[quota.OrgOCSPCertificates] = s.Registry.Authorities.FollowedCertificates(org)
	for limit, count := range map[quota.Limit]func(context.Context, auth.OrgID) (int64, error){
		quota.OrgStateBytes:     s.Desired.Bytes,
		quota.OrgThings:         s.Twin.CountThings,
		quota.OrgGatewayDevices: s.Registry.Devices.MostAttached,
		quota.OrgGroups:         s.Registry.Devices.GroupsUsed,
		quota.OrgRoutes:         s.Routes.Count,
	} {
		used[limit], err = count(ctx, org)
		if err != nil {
			return nil, err
		}
	}
	return used, nil
}

// ClientUsage implements Meter.
func (s meter) ClientUsage(ctx context.Context, p auth.Principal) (map[quota.Limit]int64, error) {
	u := s.Brokers().UsageOf(p)
	kept, err := s.Engine.Stats(ctx, p)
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

// LimitEvents implements Meter.
func (s meter) LimitEvents(org auth.OrgID) []quota.Event { return s.limitLog.Events(string(org)) }

func (s *Set) historyUsage(ctx context.Context, org auth.OrgID) (bytes, channels int64, err error) {
	bytes, err = s.Readings.Bytes(ctx, org)
	if err != nil {
		return 0, 0, err
	}
	channels, err = s.Readings.Channels(ctx, org)
	return bytes, channels, err
}

// watchLimits alerts organisations that come near a limit, until ctx ends.
func (s *Set) watchLimits(ctx context.Context) {
	warn := func(ctx context.Context, org auth.OrgID, limit quota.Limit, summary string) error {
		return s.Alerts.Raise(ctx, alert.Alert{Org: org, Rule: "limit.near", Subject: limit.String(), Summary: summary})
	}
	watch := limits.Watch{Limits: s.Registry.Limits, Usage: s.Meter.Usage, Warn: warn}
	isNear := func(ctx context.Context, a alert.Alert) (bool, error) {
		_, _, err := s.historyUsage(ctx, a.Org) // Usage counts an unavailable history as empty
		return watch.IsNear(a.Org, a.Subject), err
	}
	watch.Checked = func(ctx context.Context) error { return s.Alerts.Recheck(ctx, isNear, "limit.near") }
	watch.Run(ctx, s.log)
}

// allCounters returns the counters of each organisation that has had a connection.
func (s *Set) allCounters() iter.Seq2[auth.OrgID, usage.Counters] {
	return func(yield func(auth.OrgID, usage.Counters) bool) {
		for org, t := range s.Brokers().AllTotals() {
			if org != quickstart.Org && !yield(org, s.counters(org, t)) {
				return
			}
		}
	}
}

func (s *Set) countersOf(org auth.OrgID) usage.Counters {
	return s.counters(org, s.Brokers().Totals(org))
}

func (s *Set) counters(org auth.OrgID, t broker.Totals) usage.Counters {
	kept, err := s.Engine.Stats(context.Background(), auth.Principal{Org: org})
	if err != nil {
		s.log.Error("cannot count an organisation's stored data", "org", org, "err", err)
	}
	return usage.Counters{Connections: t.Connections, In: t.In, Out: t.Out, Bytes: t.Bytes, Stored: kept.QueuedBytes + kept.RetainedBytes}
}

// HistoryQuota returns the bytes that an organisation's history may take.
func (s *Set) HistoryQuota(ctx context.Context, org auth.OrgID) (int64, error) {
	own, err := s.Registry.Limits.Limits(ctx, org, "")
	limits := own.Over(s.Limits.Over(quota.Defaults()))
	return limits.Get(quota.OrgHistoryBytes), err
}

// HistoryChannels returns how many channels an organisation may have.
func (s *Set) HistoryChannels(ctx context.Context, org auth.OrgID) (int64, error) {
	limits, err := s.Registry.Limits.Effective(ctx, org)
	return limits.Get(quota.OrgHistoryChannels), err
}

// followLimitLog raises an alert when a client reaches a limit, and removes the limit events of devices that are erased, reused or handed over.
func (s *Set) followLimitLog() {
	s.limitLog.Watch(func(e quota.Event) {
		s.Alerts.Note(alert.Fact{Kind: alert.LimitReached, Org: auth.OrgID(e.Org), Who: "limit:" + e.Limit.String(), Client: e.Client})
	})
	s.Registry.Devices.OnSetAside(s.forgetLimitEvents)
	s.Registry.Devices.OnHandover(s.forgetLimitEventsOnHandover)
}

// forgetLimitEvents is a devices.SetAside. It forgets the limit events that name a device which is erased, or whose id is reused.
func (s *Set) forgetLimitEvents(_ context.Context, tx *store.Tx, org auth.OrgID, name string, t records.Tombstone) error {
	if name != t.Source {
		return nil
	}
	suffix := ":" + string(org) + ":" + t.Source
	tx.OnCommit(func() {
		s.limitLog.ForgetMatching(string(org), func(e *quota.Event) bool {
			return strings.HasSuffix(e.Principal, suffix) || strings.HasSuffix(e.FullOwner, suffix)
		})
	})
	return nil
}

// forgetLimitEventsOnHandover is forgetLimitEvents as a devices.HandoverHook.
func (s *Set) forgetLimitEventsOnHandover(ctx context.Context, tx *store.Tx, org auth.OrgID, h records.Handover) (string, error) {
	return "", s.forgetLimitEvents(ctx, tx, org, h.Source, records.Tombstone{Source: h.Source})
}
