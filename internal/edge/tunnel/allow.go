package tunnel

import (
	"net"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/edge/link"
)

var hostName = regexp.MustCompile(`^[a-z0-9_][a-z0-9_.-]*$`)

// ParseTarget checks HOST:PORT, and returns it in the form that an AllowList compares.
func ParseTarget(target string) (string, error) {
	host, port, _ := net.SplitHostPort(strings.ToLower(target))
	n, err := strconv.ParseUint(port, 10, 16)
	if a, bad := netip.ParseAddr(host); bad == nil && a.Zone() == "" {
		host = a.Unmap().String()
	} else if !hostName.MatchString(host) || len(host) > 253 {
		n = 0
	}
	if err != nil || n == 0 {
		return "", errs.E(errs.Invalid, "the target %.80q must be HOST:PORT, such as 192.168.1.20:22", target)
	}
	return net.JoinHostPort(host, strconv.FormatUint(n, 10)), nil
}

// An AllowList is the targets that a device lets tunnels reach. An empty one allows none.
type AllowList []rule

type rule struct {
	name        string
	network     netip.Prefix
	first, last uint64 // ports
}

// ParseAllowList reads entries such as 192.168.1.20:22, hmi.local:80 and 10.0.0.0/24:5900-5909.
func ParseAllowList(entries []string) (list AllowList, err error) {
	if len(entries) > link.MaxAllow {
		return nil, errs.E(errs.Invalid, "--allow may have %d entries; use networks and port ranges", link.MaxAllow)
	}
	for _, entry := range entries {
		host, ports, _ := net.SplitHostPort(strings.ToLower(strings.TrimSpace(entry)))
		from, to, isRange := strings.Cut(ports, "-")
		if !isRange {
			to = from
		}
		first, err1 := strconv.ParseUint(from, 10, 16)
		last, err2 := strconv.ParseUint(to, 10, 16)
		r := rule{first: first, last: last}
		if a, err := netip.ParseAddr(host); err == nil {
			r.network = netip.PrefixFrom(a.Unmap(), a.Unmap().BitLen())
		} else if r.network, err = netip.ParsePrefix(host); err != nil && hostName.MatchString(host) {
			r.name = host
		}
		if err1 != nil || err2 != nil || first == 0 || first > last || r.name == "" && !r.network.IsValid() {
			return nil, errs.E(errs.Invalid, "--allow %.80q must be a host or network with ports, such as 192.168.1.20:22 or 10.0.0.0/24:5900-5909", entry)
		}
		list = append(list, r)
	}
	return list, nil
}

// Allows reports whether the list covers a target. It resolves no names: a name is
// allowed only if it is listed.
func (l AllowList) Allows(target string) bool {
	target, err := ParseTarget(target)
	host, digits, _ := net.SplitHostPort(target)
	port, _ := strconv.ParseUint(digits, 10, 16)
	a, _ := netip.ParseAddr(host)
	return err == nil && slices.ContainsFunc(l, func(r rule) bool {
		return port >= r.first && port <= r.last && (r.name == host || r.network.Contains(a))
	})
}
