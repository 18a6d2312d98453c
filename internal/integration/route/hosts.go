package route

import (
	"net/netip"
	"net/url"
	"slices"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/integration/localnet"
	"github.com/keepmq/keepmq/internal/integration/route/destination"
	"github.com/keepmq/keepmq/internal/integration/route/postgres"
	"github.com/keepmq/keepmq/internal/notify/webhook"
)

// CheckHosts refuses a URL whose hosts include an IP address that routes may not connect to, or a Unix socket
// other than those given. The address to which a name resolves is checked at each connection.
func CheckHosts(guard webhook.Guard, u *url.URL, sockets ...string) error {
	addresses := append(u.Query()["broker"], u.Host)
	if slices.Contains(postgres.Kind.Schemes, u.Scheme) {
		hosts, err := postgres.Hosts(u)
		if err != nil {
			return err
		}
		addresses = nil
		for _, host := range hosts {
			if socket := host.Socket(); socket != "" && !slices.Contains(sockets, socket) {
				return errs.E(errs.Invalid, "routes may not use the socket %.200q; the server's operator can allow it with routes.sockets", socket)
			}
			addresses = append(addresses, host.String())
		}
	}
	for _, address := range addresses {
		addr, err := netip.ParseAddr((&url.URL{Host: address}).Hostname())
		if err == nil && guard.Check(addr) != nil {
			return errs.E(errs.Invalid, "%s is not on the public internet; %s", addr, localnet.RemedyFor(guard, addr))
		}
	}
	return nil
}

// checkHosts is CheckHosts for a route's URL and its token URL.
func (s *Service) checkHosts(c destination.Config) error {
	if err := CheckHosts(s.cfg.Guard, c.URL, s.cfg.Sockets...); err != nil {
		return err
	}
	tokenURL, err := url.Parse(c.Options.TokenURL)
	if err != nil {
		return err
	}
	return CheckHosts(s.cfg.Guard, tokenURL)
}
