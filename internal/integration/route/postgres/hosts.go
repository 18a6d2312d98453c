package postgres

import (
	"cmp"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/integration/route/destination"
)

const maxHosts = 8

var errHosts = errs.E(errs.Invalid,
	"the URL needs one host, or up to %d with commas between them, each with a port from 1 to 65535 if it has any, as in %s",
	maxHosts, "postgres://db1.example.com:5432,db2.example.com/plant")

// A Host is one of the servers that a URL names.
type Host struct {
	Name string // a host name, an IP address, or the folder of a Unix socket
	Port uint16
}

// Socket returns the path of the host's Unix socket, or "" if it is reached over TCP.
func (h Host) Socket() string {
	if !strings.HasPrefix(h.Name, "/") {
		return ""
	}
	return h.String()
}

func (h Host) String() string {
	_, address := pgconn.NetworkAddress(h.Name, h.Port)
	return address
}

// ParseURL is url.Parse for libpq's URLs, whose host may be a list, a percent-encoded folder, or empty.
func ParseURL(address string) (*url.URL, error) {
	scheme, rest, _ := strings.Cut(address, "://")
	end := strings.IndexAny(rest+"/", "/?#")
	start := strings.LastIndex(rest[:end], "@") + 1
	u, err := url.Parse(scheme + "://" + rest[:start] + "placeholder" + rest[end:])
	if err != nil {
		return nil, err
	}
	u.Host, err = url.PathUnescape(rest[start:end])
	return u, err
}

// Hosts returns the servers of a URL in order: those before its path, or those of the parameters host and port.
func Hosts(u *url.URL) ([]Host, error) {
	if u == nil || u.Opaque != "" || u.Fragment != "" {
		return nil, errHosts
	}
	query := u.Query()
	if u.Host != "" && (query.Has("host") || query.Has("port")) || len(query["host"]) > 1 || len(query["port"]) > 1 {
		return nil, errs.E(errs.Invalid, `the URL may have the parameter "host" or "port" only once, and only with no host before its path`)
	}
	names := strings.Split(query.Get("host"), ",")
	ports := strings.Split(query.Get("port"), ",")
	if u.Host != "" {
		names, ports = nil, nil
		for address := range strings.SplitSeq(u.Host, ",") {
			one := url.URL{Host: address}
			names = append(names, one.Hostname())
			ports = append(ports, one.Port())
		}
	}
	if len(ports) == 1 {
		ports = slices.Repeat(ports, len(names))
	}
	if len(names) > maxHosts || len(ports) != len(names) {
		return nil, errHosts
	}
	var hosts []Host
	for i, name := range names {
		port, err := strconv.ParseUint(cmp.Or(ports[i], "5432"), 10, 16)
		if err != nil || port == 0 {
			return nil, errHosts
		}
		h := Host{Name: name, Port: uint16(port)}
		if h.Socket() == "" && !destination.IsHost(&url.URL{Host: h.String()}) {
			return nil, errHosts
		}
		hosts = append(hosts, h)
	}
	return hosts, nil
}
