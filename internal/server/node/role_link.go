package node

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/health"
	"github.com/keepmq/keepmq/internal/cluster/rolelink"
	"github.com/keepmq/keepmq/internal/cluster/rpc"
	"github.com/keepmq/keepmq/internal/server/config"
	"github.com/keepmq/keepmq/internal/storage/corruption"
	"github.com/keepmq/keepmq/internal/storage/keyring"
)

// The services between roles. Each is offered to one role only.
const (
	linkStatus = "status" // to identity, by all but ca
	linkEngine = "engine" // to identity, by broker
	linkSeries = "series" // to identity, by history
	linkPlace  = "place"  // to identity, by backup
	linkInvite = "invite" // to identity, by ca
	linkFront  = "front"  // to broker, by identity
	linkWeb    = "web"    // to console, by identity
	linkRaw    = "raw"    // to console, by identity: MQTT and ACME on the HTTPS port
)

// A roleStatus is a role's report to identity when they connect.
type roleStatus struct {
	Port   int                 // the public one, if it has one
	Folder string              // identifies its data folder, if that holds data
	Damage []corruption.Report // not announced yet
}

// webSettings are the TLS settings of the console role.
type webSettings struct {
	Certificates []byte
	ClientNames  [][]byte
}

type caInvitation struct {
	Code string
	Port int
}

const (
	getRoleStatus   rpc.Method[struct{}, roleStatus]      = "role.status"
	getRoleTrouble  rpc.Method[struct{}, []health.Report] = "role.trouble"
	damageAnnounced rpc.Method[struct{}, struct{}]        = "role.announced"
	configureWeb    rpc.Method[webSettings, struct{}]     = "console.configure"
	inviteToCA      rpc.Method[struct{}, caInvitation]    = "ca.invite"
)

// openPeers reads the secrets that the role self shares with others.
func openPeers(c config.Config, self string) (map[string]*rolelink.Peer, error) {
	peers, holders := map[string]*rolelink.Peer{}, map[string]string{}
	for name, p := range c.Link.Peers {
		key := "link.peers." + name + ".secret_file"
		shared, err := readSecret(key, p.SecretFile)
		if err != nil {
			return nil, err
		}
		if other := holders[shared.Reveal()]; other != "" {
			return nil, errs.E(errs.Invalid, "%s: %s has the same secret and could act as %s; give each role its own", key, other, name)
		}
		holders[shared.Reveal()] = name
		if peers[name], err = rolelink.NewPeer(self, name, p.Address, shared); err != nil {
			return nil, errs.While(key, err)
		}
	}
	return peers, nil
}

// CheckPeers reports whether the secrets of link.peers can be used.
func CheckPeers(c config.Config) error {
	_, err := openPeers(c, c.Roles[0])
	return err
}

func linkSocket(ctx context.Context, c config.Config) (net.Listener, error) {
	return socket(ctx, "link.listen", c.Link.Listen, files()/2)
}

// Identity starts each connection with a role that has a folder by naming its installation,
// and the role answers with one byte.
//
// A role's folder belongs to the first installation that it meets: to any
// other, all organisations in it would look deleted, and their data would be dropped.
const (
	installationFile = "installation"
	installationSize = 16

	greetingAccepted = 1
)

// greetRole is identity's side of the greeting.
func (s *state) greetRole(nc net.Conn) error {
	if _, err := nc.Write(s.ring.MAC("role link")[:installationSize]); err != nil {
		return err
	}
	var answer [1]byte
	if _, err := io.ReadFull(nc, answer[:]); err != nil || answer[0] == greetingAccepted {
		return err
	}
	return errors.New("its data folder belongs to another installation, or cannot be written; restore identity's folder, or give the role an empty one")
}

// greetIdentity is the other side.
func (f *folder) greetIdentity(nc net.Conn) error {
	var id [installationSize]byte
	if _, err := io.ReadFull(nc, id[:]); err != nil {
		return err
	}
	named := fmt.Sprintf("%x", id)
	if own, err := f.readOrCreate(installationFile, named); err != nil || own != named {
		_, _ = nc.Write([]byte{0})
		return errors.Join(err, errors.New("the identity role belongs to another installation"))
	}
	_, err := nc.Write([]byte{greetingAccepted})
	return err
}

// readOrCreate returns the line in a file. If the file is missing, it creates it with the line first.
func (f *folder) readOrCreate(name, first string) (string, error) {
	b, err := os.ReadFile(f.join(name))
	if errors.Is(err, fs.ErrNotExist) {
		return first, f.write(name, []byte(first+"\n"), 0o600)
	}
	return strings.TrimSpace(string(b)), err
}

// roleMark is the file that reserves a data folder for one role. The folder of a whole
// server, or of identity, has none.
const roleMark = "role"

// claim reserves the folder for a role, or with "" checks that it is reserved for none.
func (f *folder) claim(name string) error {
	if f.lacks(roleMark) {
		if name == "" {
			return nil
		}
		if !f.lacks(sqliteFile) || !f.lacks(storeMark) || name != config.RoleCA && keyring.CheckMaster(f.path) == nil {
			return errs.E(errs.Conflict, "data folder %s: a server has its state there; %s needs a folder of its own", f.path, roleTitle(name))
		}
	}
	marked, err := f.readOrCreate(roleMark, name)
	if err == nil && (marked != name || name == "") {
		return errs.E(errs.Conflict, "data folder %s: it is %s's; start with --roles %s, or name another folder", f.path, roleTitle(marked), marked)
	}
	return err
}

func roleTitle(name string) string {
	if name == config.RoleCA {
		return "the certificate authority"
	}
	return "the " + name + " role"
}
