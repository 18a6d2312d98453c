package config

import "net/netip"

// Bridges configures the bridges of organisations to brokers elsewhere.
type Bridges struct {
	// Allow are ranges (CIDR) of addresses outside the public internet that bridges may
	// connect to. Those of every organisation may then.
	Allow []string `yaml:"allow"`
}

func (b Bridges) validate(fail func(format string, args ...any)) {
	for _, s := range b.Allow {
		if _, err := netip.ParsePrefix(s); err != nil {
			fail("bridges.allow: %q is not a range such as 10.1.0.0/16", s)
		}
	}
}
