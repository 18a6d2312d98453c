package config

import (
	"errors"
	"fmt"
	"net"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// ClusterPort is the default port for traffic between the nodes of a cluster.
const ClusterPort = "8447"

// These repeat the limits of package cluster.
const (
	minSeeds  = 3
	maxGroups = 32
)

var zoneName = regexp.MustCompile(`^[A-Za-z0-9._-]{0,63}$`)

// Cluster configures how a node finds and reaches the others.
type Cluster struct {
	// Listen is the address:port for other nodes. If empty, it is the port of `cluster.address`, on all
	// interfaces.
	Listen string `yaml:"listen"`
	// Address is where other nodes reach this one. It may change at a restart. If empty, it is the seed that
	// leads to this node or, without seeds, an address that this machine had when it founded or joined the cluster.
	Address string `yaml:"address"`
	// ClientAddress is the host:port to which a standby region sends MQTT 5 clients while this node's region is the
	// primary. The server certificate carries its host. If empty, it is `domain` with the port of `mqtt.listen`.
	ClientAddress string `yaml:"client_address"`
	// Zone names the machines that may fail together with this one, such as a rack or an availability zone.
	// The replicas of each group are spread over the zones.
	Zone string `yaml:"zone"`
	// Seeds are the addresses of 3 or more storing nodes, the same on all. With them, nodes form a cluster, join it and
	// replace themselves without a command. A single server that gets them becomes the first node. A broker needs only one.
	Seeds []string `yaml:"seeds"`
	// SecretFile is a file with the secret that nodes with seeds share, of at least 32 random characters. It
	// gives access to all data. Only its owner may read it.
	SecretFile string `yaml:"secret_file"`
	// BrokerSecretFile is a file with a second secret, of at least 32 random characters, which admits only brokers.
	// Give it to all storing nodes, and to each process with `roles: [broker]` and seeds. Only its owner may read it.
	BrokerSecretFile string `yaml:"broker_secret_file"`
	// Groups is the number of message groups, from 1 to 32, of a cluster that seeds form. It cannot be changed
	// later. 0 means 6.
	Groups int `yaml:"groups"`
}

func (c Cluster) validate(fail func(format string, args ...any)) {
	if err := address(c.Listen); c.Listen != "" && err != nil {
		fail("cluster.listen: %w", err)
	} else if strings.HasSuffix(c.Listen, ":0") {
		fail("cluster.listen: the other nodes need a fixed port, not 0")
	}
	if _, err := NodeAddress(c.Address); c.Address != "" && err != nil {
		fail("cluster.address: %w", err)
	}
	if full, _ := NodeAddress(c.ClientAddress); full != c.ClientAddress {
		fail("cluster.client_address: %.100q is not a host and port that clients can reach, such as west.example.org:8883", c.ClientAddress)
	}
	if !zoneName.MatchString(c.Zone) {
		fail("cluster.zone: %.100q must be up to 63 letters, digits, dots, hyphens and underscores", c.Zone)
	}
	if c.Groups < 0 || c.Groups > maxGroups {
		fail("cluster.groups: %d is not between 1 and %d", c.Groups, maxGroups)
	}
	c.validateSeedAddresses(fail)
}

func (c Cluster) validateSeeds(fail func(format string, args ...any)) {
	if len(c.Seeds) == 0 {
		if c.SecretFile != "" || c.Groups != 0 {
			fail("cluster.seeds: must be set with cluster.secret_file and cluster.groups")
		}
		return
	}
	if len(c.Seeds) < minSeeds {
		fail("cluster.seeds: must name at least %d nodes, each by its own address, not %d", minSeeds, len(c.Seeds))
	}
	if c.SecretFile == "" {
		fail("cluster.secret_file: must be set with cluster.seeds; make the secret with: openssl rand -hex 32")
	}
}

func (c Cluster) validateSeedAddresses(fail func(format string, args ...any)) {
	seen := map[string]bool{}
	for i, seed := range c.Seeds {
		address, err := NodeAddress(strings.ToLower(seed))
		if err != nil {
			fail("cluster.seeds[%d]: %w", i, err)
		} else if seen[address] {
			fail("cluster.seeds[%d]: %s is listed twice", i, address)
		}
		seen[address] = true
	}
}

// OwnAddress returns Address with its port, or "" if there is none. c must be valid.
func (c Cluster) OwnAddress() string {
	address, _ := NodeAddress(c.Address)
	return address
}

// SeedAddresses returns Seeds with their ports. c must be valid.
func (c Cluster) SeedAddresses() []string {
	var all []string
	for _, seed := range c.Seeds {
		address, _ := NodeAddress(seed)
		all = append(all, address)
	}
	return all
}

// NodeAddress checks the address of a node, and adds ClusterPort if it has no port.
func NodeAddress(s string) (string, error) {
	host, port, err := net.SplitHostPort(s)
	if err != nil {
		host, port = s, ClusterPort
	}
	n, err := strconv.ParseUint(port, 10, 16)
	if ip := net.ParseIP(host); err != nil || n == 0 || ip.IsUnspecified() || ip == nil && !hostName(host) {
		return "", fmt.Errorf("%.100q is not a host and port that other machines can reach, such as node1.example.org:%s", s, ClusterPort)
	}
	return net.JoinHostPort(host, port), nil
}

// ErrClusterRoles refuses a cluster whose roles are separate processes.
var ErrClusterRoles = errors.New("roles: every node of a cluster runs all roles in one process, or is a broker without link.peers")

// CheckClusterRoles returns ErrClusterRoles unless this process has all roles.
func (c Config) CheckClusterRoles() error {
	if !slices.Contains(c.Roles, RoleCA) || !slices.Contains(c.Roles, RoleServer) {
		return ErrClusterRoles
	}
	return nil
}
