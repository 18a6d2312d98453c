package config

import (
	"net/netip"
	"path"
	"strings"
)

// Routes configures organisations' routes to Kafka, databases and other systems.
type Routes struct {
	// Allow are private address ranges (CIDR) that routes and login services may connect to. This holds for those of every
	// organisation. If it is empty, administrators allow ranges in the console, under Server > Local networks.
	Allow []string `yaml:"allow"`
	// Sockets are the Unix sockets of PostgreSQL that routes may connect to, such as
	// /var/run/postgresql/.s.PGSQL.5432. This holds for every organisation, so each route must sign in with a password.
	Sockets []string `yaml:"sockets"`
}

func (r Routes) validate(fail func(format string, args ...any)) {
	for _, s := range r.Sockets {
		if !path.IsAbs(s) || path.Clean(s) != s || !strings.HasPrefix(path.Base(s), ".s.PGSQL.") {
			fail("routes.sockets: %q is not the whole path of a socket, such as /var/run/postgresql/.s.PGSQL.5432", s)
		}
	}
	for _, s := range r.Allow {
		if _, err := netip.ParsePrefix(s); err != nil {
			fail("routes.allow: %q is not a range such as 10.1.0.0/16", s)
		}
	}
}
