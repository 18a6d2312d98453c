package services

import (
	"context"
	"fmt"
	"strings"

	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/notify/alert"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// namedOpenUsers is how many users the alert user.open names. It counts the rest.
const namedOpenUsers = 20

// alertOfOpenUsers raises the alerts that an upgrade has left to raise. After a failure, the next start does.
func (s *Set) alertOfOpenUsers(ctx context.Context) {
	err := s.Registry.Users.NameOpenUsers(ctx, func(tx *store.Tx, org auth.OrgID, names []string) error {
		list := strings.Join(names[:min(len(names), namedOpenUsers)], ", ")
		if len(names) > namedOpenUsers {
			list += fmt.Sprintf(", and %d more", len(names)-namedOpenUsers)
		}
		summary := `These MQTT users have their own rule "allow #", so the organisation's rules do not limit them: ` + list + "."
		return s.Alerts.RaiseIn(ctx, tx, alert.Alert{Org: org, Rule: "user.open", Subject: "MQTT users", Summary: summary})
	})
	if err != nil && ctx.Err() == nil {
		s.log.Warn("cannot name the MQTT users that have all topics", "err", err)
	}
}
