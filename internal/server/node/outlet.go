package node

import (
	"github.com/keepmq/keepmq/internal/base/safehttp"
	"github.com/keepmq/keepmq/internal/integration/forwarding"
	"github.com/keepmq/keepmq/internal/notify/webhook"
)

// openOutlets builds what brings messages to addresses that organisations name: the same
// that their alerts may be sent to.
func (n *Node) openOutlets() error {
	guard, err := guardOf("alerts.webhook_allow", n.config.Alerts.WebhookAllow)
	if err != nil {
		return err
	}
	roots, err := authorities("alerts.webhook_ca", n.config.Alerts.WebhookCA)
	if err != nil {
		return err
	}
	routeGuard, err := guardOf("routes.allow", n.config.Routes.Allow)
	if err != nil {
		return err
	}
	n.outlet = forwarding.New(forwarding.Config{DB: n.db, Devices: n.registry.Devices, Runner: n.services.Deliveries, Ring: n.ring, Guard: routeGuard,
		Web: safehttp.New(webhook.HTTP(guard, roots)), CheckURL: guard.CheckURL, Log: n.log})
	n.services.Incidents.AddWays(n.outlet.Ways())
	return nil
}
