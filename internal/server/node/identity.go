package node

import (
	"context"
	"errors"
	"maps"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/sleep"
	"github.com/keepmq/keepmq/internal/cluster/remoteengine"
	"github.com/keepmq/keepmq/internal/cluster/rolelink"
	"github.com/keepmq/keepmq/internal/cluster/rpc"
	"github.com/keepmq/keepmq/internal/server/config"
	"github.com/keepmq/keepmq/internal/storage/corruption"
	"github.com/keepmq/keepmq/internal/storage/engine/partition"
)

const (
	roleWait  = 10 * time.Second // how long identity's start waits for the other roles
	roleRetry = 100 * time.Millisecond

	peerFilePrefix = "peer." // with a role's name: the id of its data folder
)

// satellites are the other roles, as identity sees them.
type satellites struct {
	peers               map[string]*rolelink.Peer
	listener            net.Listener
	engine              *remoteengine.Engine
	web, raw            *inlet // from the console role
	mqttPort, httpsPort atomic.Int64
	console             atomic.Pointer[rpc.Conn]
	configuring         sync.Mutex // keeps the console's settings in order
	up                  sync.Map   // the names of the linked roles
	stop                context.CancelFunc
	parts               sync.WaitGroup
}

// peer returns a role that runs in another process, or nil.
func (n *Node) peer(name string) *rolelink.Peer {
	if n.satellites == nil {
		return nil
	}
	return n.satellites.peers[name]
}

// storeKeepers are the roles that keep each store.
var storeKeepers = map[string]string{messagesFolder: config.RoleBroker, historyFolder: config.RoleHistory}

// checkStores refuses to start while a store is with another process than the roles say.
func (n *Node) checkStores() error {
	f := n.folder
	for dir, name := range storeKeepers {
		switch names, _ := os.ReadDir(f.join(dir)); {
		case n.peer(name) != nil && len(names) > 0:
			return errs.E(errs.Conflict, "data folder %s: %s belongs to the %s role now; stop that role, and move the folder into its data folder", f.path, dir, name)
		case n.peer(name) == nil && len(names) == 0 && !f.lacks(peerFilePrefix+name) && n.replicas() == nil:
			return errs.E(errs.Conflict, "data folder %s: %s is with the %s role; move it back, or remove the file %s to start without it",
				f.path, dir, name, peerFilePrefix+name)
		}
	}
	return nil
}

// placeIdentity makes n the identity role: control, with its broker and perhaps more in
// other processes.
func (n *Node) placeIdentity(ctx context.Context) (err error) {
	c, s := n.config, &satellites{stop: func() {}, web: newInlet(&net.TCPAddr{}), raw: newInlet(&net.TCPAddr{IP: net.IPv6zero})}
	if s.peers, err = openPeers(c, config.RoleIdentity); err != nil {
		return err
	}
	for name, p := range s.peers {
		if name != config.RoleConsole && name != config.RoleBackup {
			p.Greet = n.greetRole
		}
	}
	s.engine = remoteengine.New(s.peers[config.RoleBroker].Dialer(linkEngine))
	n.satellites = s
	if n.folder, err = openFolder(c.Data); err != nil {
		return err
	}
	s.mqttPort.Store(configuredPort(c.MQTT.Listen)) // until the roles say
	s.httpsPort.Store(configuredPort(c.HTTPS.Listen))
	n.placed = &placement{folder: n.folder, engine: partition.New(s.engine), mqttPort: func() int { return int(s.mqttPort.Load()) }}
	if s.peers[config.RoleConsole] != nil {
		n.httpsListener = s.raw
	}
	s.listener, err = linkSocket(ctx, c)
	return err
}

func configuredPort(address string) int64 {
	_, text, _ := net.SplitHostPort(address)
	port, _ := strconv.ParseInt(text, 10, 64) // the configuration was validated
	return port
}

// linkRoles serves and watches the other roles until Close. It waits a while for them, so
// that the services find their stores, but a role that is down does not keep identity down.
func (n *Node) linkRoles(ctx context.Context) {
	s := n.satellites
	life, stop := context.WithCancel(context.WithoutCancel(ctx))
	s.stop = stop
	s.peers[config.RoleBroker].Offer(linkFront, func(ctx context.Context, nc net.Conn) {
		n.log.Debug("the broker's link has ended", "err", n.serveFront(ctx, config.RoleBroker, nc))
	})
	if p := s.peers[config.RoleConsole]; p != nil {
		s.offerWeb(p)
		n.https.Handler = n.fromConsole(n.https.Handler)
	}
	s.parts.Go(func() { rolelink.Serve(life, s.listener, n.log, slices.Collect(maps.Values(s.peers))...) })
	wait, cancel := context.WithTimeout(ctx, roleWait)
	defer cancel()
	for _, name := range s.watched() {
		s.parts.Go(func() { n.watchRole(life, name) })
	}
	missing := func(name string) bool { return name != config.RoleBackup && !s.isUp(name) }
	for (slices.ContainsFunc(s.watched(), missing) || !n.fronts.Prepared()) && wait.Err() == nil {
		sleep.For(wait, 5*time.Millisecond)
	}
}

// watched leaves out ca, which has a link of its own.
func (s *satellites) watched() []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(s.peers)), func(name string) bool { return name == config.RoleCA })
}

func (s *satellites) isUp(name string) bool {
	_, up := s.up.Load(name)
	return up
}

func (s *satellites) close() error {
	s.stop()
	if s.listener != nil {
		s.listener.Close()
	}
	defer s.parts.Wait()
	return errors.Join(s.web.Close(), s.raw.Close(), s.engine.Close())
}

func (n *Node) watchRole(ctx context.Context, name string) {
	var warned time.Time
	for again, dial := true, n.peer(name).Dialer(linkStatus); again; again = sleep.For(ctx, roleRetry) {
		nc, err := dial(ctx)
		if err == nil {
			err = n.followRole(ctx, name, rpc.Open(nc, nil))
		}
		if ctx.Err() == nil && time.Since(warned) > roleWait {
			n.log.Warn("a role is not linked; retrying", "role", name, "err", err)
			warned = time.Now()
		}
	}
}

// followRole takes a role's status, and returns when conn or ctx ends.
func (n *Node) followRole(ctx context.Context, name string, conn *rpc.Conn) error {
	defer conn.Close()
	s := n.satellites
	status, err := getRoleStatus.Call(ctx, conn, struct{}{})
	if err != nil {
		return err
	}
	switch name {
	case config.RoleBroker:
		s.mqttPort.Store(int64(status.Port))
	case config.RoleConsole:
		s.httpsPort.Store(int64(status.Port))
		s.console.Store(conn)
		n.configureConsole()
	}
	if name == config.RoleBroker || name == config.RoleHistory {
		if err := n.announceRoleDamage(ctx, name, conn, status); err != nil {
			n.log.Error("cannot check a role's data folder for damage, or raise the alerts", "role", name, "err", err)
		}
	}
	n.log.Info("linked to a role", "role", name)
	s.up.Store(name, true)
	defer s.up.Delete(name)
	select {
	case <-conn.Done():
	case <-ctx.Done():
	}
	return conn.Err()
}

func (n *Node) announceRoleDamage(ctx context.Context, name string, conn *rpc.Conn, s roleStatus) error {
	known, err := n.folder.readOrCreate(peerFilePrefix+name, s.Folder)
	if err != nil {
		return err
	}
	if known != s.Folder && strings.HasPrefix(s.Folder, emptyFolder) {
		s.Damage = append(s.Damage, corruption.Report{File: name, Problem: "the role has started with an empty data folder", To: time.Now(),
			Losses: []corruption.Loss{{What: "everything that the " + name + " role had stored"}}})
	}
	for _, r := range s.Damage {
		n.log.Error("damage in the data folder: "+r.String(), "role", name)
		if err := n.announce(ctx, r); err != nil {
			return err
		}
	}
	if _, err := damageAnnounced.Call(ctx, conn, struct{}{}); err != nil || known == s.Folder {
		return err
	}
	return n.folder.write(peerFilePrefix+name, []byte(s.Folder+"\n"), 0o600)
}
