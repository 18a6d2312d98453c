package destination

import (
	"maps"
	"net"
	"net/netip"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/safetext"
)

var hostName = regexp.MustCompile(`^[A-Za-z0-9_][A-Za-z0-9_.-]{0,252}$`)

// Syntax lists the URL parameters and the options that one kind accepts.
type Syntax struct {
	Example    string   // a whole URL
	Parameters []string // of the URL's query
	Options    []string // by their JSON names; all kinds have username and ca
}

// Check makes the checks that all kinds share.
func (s Syntax) Check(c Config) error {
	if c.URL == nil || c.URL.Opaque != "" || c.URL.Fragment != "" || !IsHost(c.URL) {
		return errs.E(errs.Invalid, "the URL needs one host, and a port from 1 to 65535 if it has any, as in %s", s.Example)
	}
	return s.CheckSettings(c)
}

// CheckSettings is Check for a kind that checks the hosts of its URL itself.
func (s Syntax) CheckSettings(c Config) error {
	if c.URL.User != nil {
		return errs.E(errs.Invalid, "the URL must not have a user or a password; give them as the username and the secret")
	}
	query, err := url.ParseQuery(c.URL.RawQuery)
	if err != nil {
		return errs.E(errs.Invalid, "the part of the URL after ? is malformed; write it as in %s", s.Example)
	}
	for name := range query {
		if !slices.Contains(s.Parameters, name) {
			return errs.E(errs.Invalid, "the URL cannot have the parameter %q; write it as in %s", safetext.Chars(name, 40), s.Example)
		}
	}
	o := c.Options
	for _, option := range slices.Sorted(maps.Keys(o.Specific())) {
		if !slices.Contains(s.Options, option) {
			return errs.E(errs.Invalid, "%s:// has no option %s; leave it out", c.URL.Scheme, option)
		}
	}
	if o.Layout != "" && o.Layout != Raw && o.Layout != Readings {
		return errs.E(errs.Invalid, "layout must be %s or %s", Raw, Readings)
	}
	if !safetext.IsLine(o.Username, 256) {
		return errs.E(errs.Invalid, "username must be one line of at most 256 characters")
	}
	if strings.ContainsAny(c.Secret.Reveal(), "\x00\r\n") {
		return errs.E(errs.Invalid, "the secret must be one line; remove its line break or NUL")
	}
	_, err = c.TLS()
	return err
}

// IsHost reports whether u has one host name or address, and a valid port or none.
func IsHost(u *url.URL) bool {
	if u.Port() != "" {
		port, err := strconv.ParseUint(u.Port(), 10, 16)
		if err != nil || port == 0 {
			return false
		}
	}
	_, err := netip.ParseAddr(u.Hostname())
	return err == nil || hostName.MatchString(u.Hostname())
}

// Address returns the host and port of u.
func Address(u *url.URL, defaultPort string) string {
	if u.Port() == "" {
		return net.JoinHostPort(u.Hostname(), defaultPort)
	}
	return net.JoinHostPort(u.Hostname(), u.Port())
}
