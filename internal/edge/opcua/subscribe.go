package opcua

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	gopcua "github.com/gopcua/opcua"
	"github.com/gopcua/opcua/id"
	"github.com/gopcua/opcua/ua"

	"github.com/keepmq/keepmq/internal/edge/plan"
)

// checkEvery is how often a server is asked whether it is still there. Silence says
// nothing, because a subscription reports only changes.
const checkEvery = 2 * time.Second

// A subscription is the points of a source in one session.
type subscription struct {
	client *gopcua.Client
	sub    *gopcua.Subscription
	source *plan.Source
	nodes  []*ua.NodeID // by point; nil while the server does not monitor it
	report plan.Report
}

// Run reports each change of the source's points, and all of them at each heartbeat,
// until ctx ends or the connection fails.
func (s *Server) Run(ctx context.Context, report plan.Report) error {
	offered, err := s.endpoints(ctx)
	if err != nil {
		return err
	}
	c, err := s.connect(ctx, offered)
	if err != nil {
		return err
	}
	defer hangUp(c)
	changes := make(chan *gopcua.PublishNotificationData, 4)
	x := subscription{client: c, source: &s.Source, nodes: make([]*ua.NodeID, len(s.Source.Points)), report: report}
	x.sub, err = c.Subscribe(ctx, &gopcua.SubscriptionParameters{Interval: min(s.Source.Interval, time.Second), MaxKeepAliveCount: 10, LifetimeCount: 600}, changes)
	if err == nil {
		err = x.monitor(ctx)
	}
	check, beat := time.Tick(checkEvery), time.Tick(s.Source.Heartbeat)
	for err == nil {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case n := <-changes:
			err = x.changed(n)
		case <-check:
			_, err = read(ctx, c, ua.NewNumericNodeID(0, id.Server_ServerStatus_State))
		case <-beat:
			err = cmp.Or(x.readAll(ctx), x.monitor(ctx))
		}
	}
	return fmt.Errorf("the subscription failed: %w", err)
}

// monitor subscribes to the points that are not monitored yet.
func (x *subscription) monitor(ctx context.Context) error {
	var faults []plan.Sample
	var items []*ua.MonitoredItemCreateRequest
	for i, p := range x.source.Points {
		if x.nodes[i] != nil {
			continue
		}
		n, err := ua.ParseExpandedNodeID(p.Node, x.client.Namespaces())
		if err != nil {
			faults = append(faults, plan.Sample{Point: i, Fault: err.Error()})
			continue
		}
		item := gopcua.NewMonitoredItemCreateRequestWithDefaults(ua.NewNodeIDFromExpandedNodeID(n), ua.AttributeIDValue, uint32(i))
		item.RequestedParameters.SamplingInterval, item.RequestedParameters.QueueSize = float64(x.source.Interval.Milliseconds()), 1
		items = append(items, item)
	}
	for some := range slices.Chunk(items, perRequest) {
		res, err := x.sub.Monitor(ctx, ua.TimestampsToReturnNeither, some...)
		if err != nil || len(res.Results) != len(some) {
			return cmp.Or(err, errShort)
		}
		for k, item := range some {
			if i, code := int(item.RequestedParameters.ClientHandle), res.Results[k].StatusCode; code>>30 == 0 {
				x.nodes[i] = item.ItemToMonitor.NodeID
			} else {
				faults = append(faults, plan.Sample{Point: i, Fault: code.Error()})
			}
		}
	}
	x.report(faults)
	return nil
}

func (x *subscription) changed(n *gopcua.PublishNotificationData) error {
	switch v := n.Value.(type) {
	case *ua.StatusChangeNotification:
		return v.Status
	case *ua.DataChangeNotification:
		var samples []plan.Sample
		for _, item := range v.MonitoredItems {
			if item.ClientHandle < uint32(len(x.nodes)) {
				value, fault := valueOf(item.Value)
				samples = append(samples, plan.Sample{Point: int(item.ClientHandle), Value: value, Fault: fault})
			}
		}
		x.report(samples)
	}
	return n.Error
}

func (x *subscription) readAll(ctx context.Context) error {
	var samples []plan.Sample
	var nodes []*ua.NodeID
	for i, n := range x.nodes {
		if n != nil {
			samples, nodes = append(samples, plan.Sample{Point: i}), append(nodes, n)
		}
	}
	for at := 0; at < len(nodes); at += perRequest {
		values, err := read(ctx, x.client, nodes[at:min(at+perRequest, len(nodes))]...)
		if err != nil {
			return err
		}
		for k, v := range values {
			samples[at+k].Value, samples[at+k].Fault = valueOf(v)
		}
	}
	x.report(samples)
	return nil
}
