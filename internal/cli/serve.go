package cli

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/keepmq/keepmq/internal/base/duration"
	"github.com/keepmq/keepmq/internal/base/loglimit"
	"github.com/keepmq/keepmq/internal/base/safetext"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/base/sleep"
	"github.com/keepmq/keepmq/internal/cluster"
	"github.com/keepmq/keepmq/internal/server/config"
	"github.com/keepmq/keepmq/internal/server/node"
)

// serveCommand starts the server.
func serveCommand(e *env) *cobra.Command {
	var file, join, code string
	var check, rescue, service bool
	c := config.Default()
	cmd := &cobra.Command{
		Use:   "serve",
		Short: "Start the server",
		Long: `Start the server in a data folder, with defaults for everything.

The first start creates the authorities, the keys, the first organisation and
the first administrator, and prints how to sign in, once. Later starts use
the existing data. Ctrl-C stops it gracefully.

A configuration file (--config) holds what the flags set, and more; the flags
win. The keys, with their defaults:

` + config.Describe(),
		Args: args(0, 0),
	}
	f := cmd.Flags()
	f.StringVar(&file, "config", "", "configuration file (YAML)")
	f.BoolVar(&check, "check", false, "check the configuration, its database and its PKCS#11 token, then exit")
	f.BoolVar(&rescue, "rescue", false, "reset the first administrator's password and second factors, and print new links")
	f.BoolVar(&service, "service", false, "for systemd and containers: print no secrets, and keep them for keepmq welcome")
	f.StringVar(&c.Data, "data", c.Data, "data folder")
	f.StringVar(&c.AcceptRollback, "accept-rollback", "", "start although the data has gone back in time; the server's error gives the value")
	f.StringVar(&c.MQTT.Listen, "mqtt", c.MQTT.Listen, "address:port for MQTT, WebSocket and HTTPS messaging")
	f.IntVar(&c.MQTT.PublicPort, "mqtt-public-port", 0, "the port at which clients reach MQTT, if a load balancer or NAT changes it")
	f.StringVar(&c.HTTPS.Listen, "https", c.HTTPS.Listen, "address:port for the console and the API")
	f.StringSliceVar(&c.Proxy.Trusted, "proxy-trusted", nil, "addresses or ranges (CIDR) of load balancers that may send a PROXY protocol header")
	f.StringSliceVar(&c.Roles, "roles", c.Roles, "what this process does: ca, the certificate authority, and server, everything else, or its parts identity, broker, console, history, backup")
	f.StringVar(&c.CA.Listen, "ca-listen", c.CA.Listen, "address:port at which the certificate authority answers, with --roles ca")
	f.BoolVar(&c.Edge.Enabled, "edge", c.Edge.Enabled, "read this machine's own sensors, as a first edge device")
	f.StringVar(&join, "join", "", "join the cluster at this address; keepmq cluster invite prints it")
	f.StringVar(&code, "code", "", "the one-time code for --join")
	f.StringVar(&c.Cluster.Listen, "cluster-listen", "", "address:port for the other nodes of a cluster (default: the port of --cluster-address)")
	f.StringVar(&c.Cluster.Address, "cluster-address", "", "host:port at which other nodes reach this one (default: its seed, or an address of this machine with port "+config.ClusterPort+")")
	f.StringVar(&c.Cluster.Zone, "cluster-zone", "", "the zone of this node in a cluster, such as a data centre (default: cluster.zone)")
	f.Var(duration.NewFlag(&c.MQTT.DrainDelay, 0), "drain-delay", "how long a cluster node that stops is not ready, but still accepts clients")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		loaded, err := config.Load(file)
		if err != nil {
			return mistakes(err)
		}
		for flag, set := range map[string]func(){
			"data":  func() { loaded.Data = c.Data },
			"mqtt":  func() { loaded.MQTT.Listen = c.MQTT.Listen },
			"https": func() { loaded.HTTPS.Listen = c.HTTPS.Listen },
			"edge":  func() { loaded.Edge.Enabled = c.Edge.Enabled },
			"roles": func() { loaded.Roles = c.Roles },

			"accept-rollback": func() { loaded.AcceptRollback = c.AcceptRollback },
			"drain-delay":     func() { loaded.MQTT.DrainDelay = c.MQTT.DrainDelay },
			"proxy-trusted":   func() { loaded.Proxy.Trusted = c.Proxy.Trusted },
			"ca-listen":       func() { loaded.CA.Listen = c.CA.Listen },
			"cluster-listen":  func() { loaded.Cluster.Listen = c.Cluster.Listen },
			"cluster-address": func() { loaded.Cluster.Address = c.Cluster.Address },
			"cluster-zone":    func() { loaded.Cluster.Zone = cmp.Or(c.Cluster.Zone, loaded.Cluster.Zone) },

			"mqtt-public-port": func() { loaded.MQTT.PublicPort = c.MQTT.PublicPort },
		} {
			if f.Changed(flag) {
				set()
			}
		}
		loaded.Roles = node.RolesOf(loaded, secret.New(code))
		if err := loaded.Validate(); err != nil {
			return mistakes(err)
		}
		if err := node.CheckBroker(loaded, secret.New(code)); err != nil {
			return mistakes(err)
		}
		if err := node.CheckRestoredNames(loaded); err != nil {
			return mistakes(err)
		}
		if check {
			return checkConfig(cmd.Context(), e, loaded, service)
		}
		if err := joinCluster(cmd.Context(), loaded, join, code); err != nil {
			return err
		}
		if loaded.Storeless() {
			if rescue {
				return &usageError{message: "--rescue needs the store", hint: "use it with the identity role, or on a storing node of a cluster"}
			}
			if loaded.ClusterBroker() {
				return serveBroker(cmd.Context(), e, loaded)
			}
			return serveRole(cmd.Context(), e, loaded)
		}
		if loaded.Only(config.RoleCA) {
			return whenUnlocked(cmd.Context(), e, loaded, func() error { return serveCA(cmd.Context(), e, loaded) })
		}
		return serve(cmd.Context(), e, loaded, rescue, service)
	}
	return cmd
}

// checkConfig says that a configuration without mistakes is good, once the
// files, the database and the token that it names were tried.
func checkConfig(ctx context.Context, e *env, c config.Config, service bool) error {
	if !c.Storeless() {
		if err := node.CheckVanishedFolder(c, service, e.logger(c.Log)); err != nil {
			return err
		}
		for _, w := range append(node.StoreWarnings(c), node.VanishedStores(c)...) { // first, because they may explain a failure
			fmt.Fprintf(e.out, "Warning: %s\n", w)
		}
	}
	var failures []error
	usable := map[string]bool{}
	verdict := "The configuration is good."
	for _, check := range node.CheckStart(ctx, c) {
		switch {
		case check.Err == nil:
			usable[check.About] = true
		case check.Denied():
			fmt.Fprintf(e.out, "Warning: not checked: %v\n", check.Err)
			verdict = "The configuration is good as far as this user may read its files. The server's user must be able to read them all."
		case check.About == node.AboutDatabase:
			failures = append(failures, fmt.Errorf("the configuration has no mistakes, but its database cannot be used: %w", check.Err))
		case check.About == node.AboutKeys:
			failures = append(failures, fmt.Errorf("the configuration has no mistakes, but the token of the certificate authority cannot be used: %w", check.Err))
		default:
			failures = append(failures, check.Err)
		}
	}
	if len(failures) > 0 {
		return errors.Join(failures...)
	}
	fmt.Fprintln(e.out, verdict)
	if c.Storeless() {
		return nil
	}
	warnings, _ := node.CheckCertificate(c) // CheckStart has reported an error
	for _, w := range warnings {
		fmt.Fprintf(e.out, "Warning: tls.certificate %s: %s\n", c.TLS.Certificate, w)
	}
	if err := node.CheckKeyService(ctx, c); err != nil { // only the server may have the credentials
		fmt.Fprintf(e.out, "Warning: %v\n", err)
	}
	if usable[node.AboutDatabase] {
		fmt.Fprintln(e.out, "The database can be reached and used.")
	}
	if c.Alerts.Mail.Server == "" {
		fmt.Fprintln(e.out, "No mail server is set up here (alerts.mail). Unless one is set up in the console, people get no e-mail: "+
			"invitations are handed over by hand, and anyone who forgets a password needs a new invitation; "+
			"the first administrator gets in with: keepmq serve --rescue")
	}
	if usable[node.AboutKeys] {
		fmt.Fprintln(e.out, "The token of the certificate authority can be used.")
	}
	return nil
}

func serve(ctx context.Context, e *env, c config.Config, rescue, service bool) error {
	return whenUnlocked(ctx, e, c, func() error { return serveUnlocked(ctx, e, c, rescue, service) })
}

func serveUnlocked(ctx context.Context, e *env, c config.Config, rescue, service bool) error {
	log := e.logger(c.Log)
	announce := func(r node.Ready) error {
		node.MarkFolder(c.Data)
		if service {
			announceService(r, log)
			return nil
		}
		return newWelcome(r).print(e)
	}
	if err := node.CheckVanishedFolder(c, service, log); err != nil {
		return err
	}
	err := node.PrepareCluster(ctx, c, log, func() {
		if service { // systemd must not time out while the other seeds are away
			notifyReady("A node of a cluster; see keepmq cluster status.", log)
		}
	})
	if errors.Is(err, context.Canceled) { // stopped while it was waiting
		return nil
	}
	if err != nil {
		return err
	}
	if node.IsMember(c.Data) {
		m, err := node.Start(ctx, c.Data, log, func() (*node.Member, error) { return node.OpenMember(ctx, c, version(), log) })
		if err != nil {
			return err
		}
		if service { // at once: systemd must not time out while the other nodes are away
			notifyReady("A node of a cluster; see keepmq cluster status.", log)
		}
		if err := m.Run(ctx, rescue, announce); !errors.Is(err, cluster.ErrNewEpoch) {
			return err
		}
		log.Warn("a region was promoted; restarting this node")
		if !sleep.For(ctx, 200*time.Millisecond) { // with a full disk, this repeats
			return nil
		}
		return serve(ctx, e, c, false, service)
	}
	n, err := node.Start(ctx, c.Data, log, func() (*node.Node, error) { return node.Open(ctx, c, version(), log) })
	if err != nil {
		return err
	}
	if rescue {
		if err := n.Rescue(ctx); err != nil {
			return errors.Join(err, n.Close())
		}
	}
	ready := n.Ready()
	if err := announce(ready); err != nil {
		return errors.Join(err, n.Close())
	}
	if err := n.Run(ctx); !errors.Is(err, node.ErrBecomingCluster) {
		return err
	}
	c.MQTT.Listen, c.HTTPS.Listen = ready.MQTT.String(), ready.HTTPS.String() // the system may have chosen the ports
	return serve(ctx, e, c, false, service)
}

// joinCluster carries out --join, if it was given.
func joinCluster(ctx context.Context, c config.Config, address, code string) error {
	if address == "" && code == "" {
		return nil
	}
	if address == "" || code == "" {
		return &usageError{message: "--join and --code go together", hint: "keepmq cluster invite, on a node of the cluster, prints both"}
	}
	address, err := config.NodeAddress(address)
	if err != nil {
		return &usageError{message: "--join: " + err.Error()}
	}
	return node.JoinCluster(ctx, c, address, secret.New(code))
}

// serveBroker runs a broker of a cluster.
func serveBroker(ctx context.Context, e *env, c config.Config) error {
	log := e.logger(c.Log)
	notifyReady("A broker of a cluster; see keepmq cluster status.", log) // systemd must not time out while the nodes are away
	return node.RunBroker(ctx, c, version(), log, func(r node.Ready) error {
		if e.json {
			return json.NewEncoder(e.out).Encode(map[string]any{"role": config.RoleBroker, "node": r.Node, "mqtt_port": r.MQTTPort, "https_port": r.HTTPSPort})
		}
		_, err := fmt.Fprintf(e.out, "Broker %d is ready. Clients connect to port %d, and health checks to port %d.\n", r.Node, r.MQTTPort, r.HTTPSPort)
		return err
	})
}

// serveCA runs the certificate authority as a process of its own.
func serveCA(ctx context.Context, e *env, c config.Config) error {
	log := e.logger(c.Log)
	a, err := node.Start(ctx, c.Data, log, func() (*node.Authority, error) { return node.OpenAuthority(ctx, c, log) })
	if err != nil {
		return err
	}
	if e.json {
		err = json.NewEncoder(e.out).Encode(map[string]int{"ca_port": a.Port()})
	} else {
		_, err = fmt.Fprintf(e.out, "The certificate authority answers at port %d.\nA server joins it with a code: keepmq ca invite --data %s\n", a.Port(), safetext.ShellWord(c.Data))
	}
	if err != nil {
		return errors.Join(err, a.Close())
	}
	notifyReady(fmt.Sprintf("Certificate authority on port %d.", a.Port()), log)
	return a.Run(ctx)
}

// serveRole runs broker, console, history or backup as a process of its own.
func serveRole(ctx context.Context, e *env, c config.Config) error {
	log := e.logger(c.Log)
	r, err := node.Start(ctx, c.Data, log, func() (*node.Role, error) { return node.OpenRole(ctx, c, log) })
	if err != nil {
		return err
	}
	link, public := r.Ports()
	ports, status := map[string]int{"link_port": link}, fmt.Sprintf("The %s role waits for identity on port %d.", c.Roles[0], link)
	if public != 0 {
		ports[map[string]string{config.RoleBroker: "mqtt_port", config.RoleConsole: "https_port"}[c.Roles[0]]] = public
		status += fmt.Sprintf(" Clients connect to port %d.", public)
	}
	if e.json {
		err = json.NewEncoder(e.out).Encode(ports)
	} else {
		_, err = fmt.Fprintln(e.out, status)
	}
	if err != nil {
		return errors.Join(err, r.Close())
	}
	notifyReady(status, log)
	return r.Run(ctx)
}

// mistakes is a configuration that cannot be used: every mistake on a line.
func mistakes(err error) error {
	lines := strings.ReplaceAll(err.Error(), "\n", "\n  ")
	return &usageError{message: "the configuration has mistakes:\n  " + lines, hint: "keepmq serve --help lists every key"}
}

// logger returns the log of a server. All calls share one, so that its repeats are counted together.
func (e *env) logger(c config.Log) *slog.Logger {
	options := &slog.HandlerOptions{Level: c.Level}
	var handler slog.Handler = slog.NewTextHandler(e.errw, options)
	if c.Format == "json" {
		handler = slog.NewJSONHandler(e.errw, options)
	}
	if c.Level <= slog.LevelDebug { // somebody wants to see everything
		return slog.New(handler)
	}
	if e.serverLog == nil {
		e.serverLog = loglimit.New(handler)
	}
	return slog.New(e.serverLog)
}
