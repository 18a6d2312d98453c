package node

import (
	"context"
	"fmt"
	"time"

	"github.com/keepmq/keepmq/internal/base/sleep"
	"github.com/keepmq/keepmq/internal/cluster/health"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/notify/alert"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// alertDifference raises the alert that the replicas of a group differ.
func (t *controlTerm) alertDifference(ctx context.Context, group int) {
	summary := fmt.Sprintf("The replicas of group %d differ. If a majority of them agrees, the others are replaced.", group)
	t.alertOperator(ctx, alert.Alert{Rule: "cluster.damaged", Subject: fmt.Sprint("group ", group), Summary: summary})
}

// alertUnaligned tells an organisation that it is served although alignOrg has not succeeded.
func (n *Node) alertUnaligned(ctx context.Context, org auth.OrgID) {
	const summary = "History and device states may skip the first events after the takeover, and a change of partitions may be unfinished."
	err := n.services.Alerts.Raise(ctx, alert.Alert{Org: org, Rule: "cluster.unaligned", Subject: "history and device states", Summary: summary})
	if err != nil {
		n.log.Error("cannot tell an organisation that its history and device states may skip events", "org", org, "err", err)
	}
}

// watchStandby raises an alert when the standby falls behind, and every hour while it stays so, until ctx ends.
// It calls resolve when the standby has caught up or is gone, also for the alerts of an earlier leader.
func watchStandby(ctx context.Context, status func() health.Cluster, raise func(context.Context, alert.Alert), resolve func(context.Context) error) {
	var raised time.Time
	resolved := false
	for known := time.Now(); sleep.For(ctx, 5*time.Second); {
		s := status().Standby
		if !resolved && (s == nil || !s.Behind()) {
			resolved = resolve(ctx) == nil
		}
		if s == nil || s.Copying() || !s.Behind() {
			known, raised = time.Now(), time.Time{}
			continue
		}
		if s.LagSeconds == nil && time.Since(known) < health.MaxStandbyLag || time.Since(raised) < time.Hour {
			continue
		}
		raised, resolved = time.Now(), false
		summary := fmt.Sprintf("The lag of the standby region is %s. A disaster now would lose what it lacks.", s.Lag())
		raise(ctx, alert.Alert{Rule: "cluster.standby", Subject: "standby " + s.Region, Summary: summary})
	}
}

func (t *controlTerm) resolveStandbyAlerts(ctx context.Context) error {
	return t.services.Alerts.ResolveRule(ctx, "cluster.standby")
}

// alertOperator raises an alert in the server's first organisation. That may have
// members who do not administer the server, so the alert should name no node.
func (n *Node) alertOperator(ctx context.Context, a alert.Alert) {
	err := n.db.View(store.ForAll(ctx), func(tx *store.Tx) (err error) {
		a.Org, err = records.FirstOrg(ctx, tx)
		return err
	})
	if err == nil {
		err = n.services.Alerts.Raise(ctx, a)
	}
	if err != nil {
		n.log.Error("cannot raise an alert", "rule", a.Rule, "err", err)
	}
}
