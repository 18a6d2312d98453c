package node

import (
	"github.com/keepmq/keepmq/internal/base/safehttp"
	"github.com/keepmq/keepmq/internal/integration/forwarding"
	"github.com/keepmq/keepmq/internal/notify/webhook"
	"github.com/keepmq/keepmq/internal/server/config"
)

// openOutlets builds what brings messages to addresses that organisations name: the same
// that their alerts may be sent to.
func (n *Node) openOutlets() error {
	ends, guard, err := outletEnds(n.config)
	if err != nil {
		return err
	}
	n.outlet = forwarding.New(forwarding.Config{DB: n.db, Devices: n.registry.Devices, Runner: n.services.Deliveries, Ring: n.ring, Guard: n.networks.Guard(),
		Web: ends.Web, CheckURL: guard.CheckURL, Log: n.log})
	n.services.Incidents.AddWays(n.outlet.Ways())
	return nil
}

// outletEnds also returns the guard of the HTTPS client.
func outletEnds(c config.Config) (ends forwarding.Ends, guard webhook.Guard, err error) {
	guard, err = guardOf("alerts.webhook_allow", c.Alerts.WebhookAllow)
	if err != nil {
		return ends, guard, err
	}
	roots, err := authorities("alerts.webhook_ca", c.Alerts.WebhookCA)
	if err != nil {
		return ends, guard, err
	}
	ends.Web = safehttp.New(webhook.HTTP(guard, roots))
	ends.Guard, err = guardOf("routes.allow", c.Routes.Allow)
	return ends, guard, err
}
