package cli

import (
	"context"
	"fmt"
	"net/http"
	"slices"

	"github.com/keepmq/keepmq/client"
)

// queuePolicy makes full queues drop messages, because Mosquitto never refuses a client when another client's queue
// is full. It changes nothing if there was nothing to import, or if the organisation already drops such messages.
func (m *mover) queuePolicy(ctx context.Context) error {
	const name, policy = "client.queue_full", "drop_oldest"
	if len(m.done) == 0 {
		return nil
	}
	was, err := m.limit(ctx, name)
	if err == nil && was == policy {
		return nil
	}
	if err == nil && !m.dry {
		_, err = m.r.api().UpdateLimits(ctx, m.id, map[string]any{name: policy})
	}
	if hasStatus(err, http.StatusForbidden) {
		m.warnings = append(m.warnings, fmt.Sprintf(
			"you may not check or set %s; so that a full queue stops nobody else, have an owner run: keepmq limit set %s=%s --org %s",
			name, name, policy, m.id))
		return nil
	}
	if err != nil {
		return err
	}
	became, verb := importMade, "is now"
	if m.dry {
		became, verb = importWould, "would become"
	}
	m.done = append(m.done, imported{Kind: "limit", Name: name + "=" + policy, Became: became})
	m.warnings = append(m.warnings, fmt.Sprintf(
		"%s %s %s, so that a full queue drops its oldest messages and stops nobody else; to go back: keepmq limit set %s=%v --org %s",
		name, verb, policy, name, was, m.id))
	return nil
}

// limit returns the effective value of one of the organisation's limits.
func (m *mover) limit(ctx context.Context, name string) (any, error) {
	all, err := m.r.api().ListLimits(ctx, m.id)
	if err != nil {
		return nil, err
	}
	i := slices.IndexFunc(all.Items, func(l client.Limit) bool { return l.Name == name })
	if i < 0 {
		return nil, fmt.Errorf("the server has no limit %s; upgrade it", name)
	}
	return all.Items[i].Effective, nil
}
