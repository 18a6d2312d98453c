package node

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/operations/keys"
	"github.com/keepmq/keepmq/internal/operations/keys/keyservice"
	"github.com/keepmq/keepmq/internal/pki/ca/token"
	"github.com/keepmq/keepmq/internal/server/config"
	"github.com/keepmq/keepmq/internal/storage/keyring"
)

// folderKeys is the master key of a data folder, with the PKCS#11 token that may lock it. It
// outlives a term as leader, so that a node can take over while the key service is away. The
// certificate authority uses the same token: closing a module ends all its uses in a process.
type folderKeys struct {
	master *keyring.Master
	ca     config.CA

	mu    sync.Mutex // guards token
	token *token.Token
}

func newFolderKeys(dir string, c config.CA) *folderKeys {
	k := &folderKeys{ca: c}
	k.master = keyring.NewMaster(dir, keyservice.Services{Token: k.openToken})
	return k
}

// openToken returns the token that the configuration names, or nil.
func (k *folderKeys) openToken() (_ *token.Token, err error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.token == nil {
		k.token, err = openToken(k.ca)
	}
	return k.token, err
}

// close accepts a nil k.
func (k *folderKeys) close() error {
	if k == nil {
		return nil
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.token == nil {
		return nil
	}
	return k.token.Close()
}

// master returns the folder's master key, which may not be loaded yet.
func (f *folder) master(c config.Config) *keyring.Master {
	f.keysOnce.Do(func() { f.keys = newFolderKeys(f.path, c.CA) })
	return f.keys.master
}

func (s *state) openRing(ctx context.Context) (err error) {
	s.ring, err = keyring.OpenWith(ctx, s.folder.master(s.config), s.db)
	return err
}

// topology implements keys.Topology for a server. Its membership knows the nodes, and it adds the processes that borrow keys.
type topology struct {
	keyHolders
	n *Node
}

func (t topology) Refresh(ctx context.Context, org auth.OrgID) error {
	n := t.n
	if org == "" {
		if err := n.tls.renewTickets(ctx, time.Now()); err != nil {
			return err
		}
	}
	if history, ok := n.series.(keyBorrower); ok {
		if err := history.RefreshKeys(ctx, org); err != nil {
			return errs.While("the history role", err)
		}
	}
	return n.front.refreshKeys(ctx, org)
}

// localAdministrator is whoever can open the data folder and unlock its master key.
var localAdministrator = iam.Actor{Principal: auth.Principal{Kind: auth.System, ID: "command-line"}, Admin: true}

// localKeys manages the keys of a process that has no API.
func (s *state) localKeys(log *slog.Logger) *keys.Service {
	anybody := func(context.Context, iam.Actor) error { return nil }
	return keys.New(keys.Config{DB: s.db, Ring: s.ring, Log: log, MayTakeKeys: anybody})
}

// ManageAuthorityKeys calls do with the keys of the separate certificate authority that c
// names, whose process must not be running.
func ManageAuthorityKeys(ctx context.Context, c config.Config, do func(*keys.Service, iam.Actor) error) (err error) {
	if err := checkAuthorityFolder(c.Data); err != nil {
		return err
	}
	n, err := openState(ctx, c, silentLog(), config.RoleCA)
	defer func() { err = errors.Join(err, n.Close()) }()
	if err != nil {
		return err
	}
	return do(n.localKeys(n.log), localAdministrator)
}
