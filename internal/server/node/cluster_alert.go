package node

import (
	"context"
	"fmt"

	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/notify/alert"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// alertDifference tells the server's first organisation that the replicas of a group differ.
// That may have members who do not administer the server, so the alert names no node.
func (n *Node) alertDifference(ctx context.Context, group int) {
	summary := fmt.Sprintf("The replicas of group %d differ. If a majority of them agrees, the others are replaced.", group)
	a := alert.Alert{Rule: "cluster.damaged", Subject: fmt.Sprint("group ", group), Summary: summary}
	err := n.db.View(store.ForAll(ctx), func(tx *store.Tx) (err error) {
		a.Org, err = records.FirstOrg(ctx, tx)
		return err
	})
	if err == nil {
		err = n.alerts.Raise(ctx, a)
	}
	if err != nil {
		n.log.Error("cannot raise an alert", "rule", a.Rule, "err", err)
	}
}
