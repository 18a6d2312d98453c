package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/sleep"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/operations/keys"
	"github.com/keepmq/keepmq/internal/operations/keys/keyservice"
	"github.com/keepmq/keepmq/internal/pki/ca/token"
	"github.com/keepmq/keepmq/internal/server/config"
	"github.com/keepmq/keepmq/internal/storage/keyring"
)

// folderKeys is the master key of a data folder, with the PKCS#11 token that may lock it. It outlives a term as
// leader, so that a node can take over while the key service is unavailable. The certificate authority uses
// the same token, because closing a module ends all its uses in a process.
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

// ManageAuthorityKeys passes the keys of the separate certificate authority that c names to the function do.
// The authority's process must not be running.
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

// lockedFile says why a process cannot unlock its master key.
const lockedFile = "keys.waiting"

// AwaitKeyService returns when the key service unlocks the data folder's master key, or when
// waiting would not help. Meanwhile it answers health checks, and calls waiting after each attempt.
func AwaitKeyService(ctx context.Context, c config.Config, log *slog.Logger, waiting func(why error)) (err error) {
	if f := (&folder{path: c.Data}); !f.inUse() {
		_ = os.Remove(f.join(lockedFile)) // there is one after a crash
	}
	if p, err := keyring.ReadProtection(c.Data); err != nil || p.Kind == keyring.File {
		return nil //nolint:nilerr // opening the folder reports it
	}
	f, err := openFolder(c.Data)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.close()) }()
	why := f.master(c).Load(ctx)
	if !keyring.IsLocked(why) {
		return why
	}
	if c.CheckClusterRoles() == nil { // otherwise the port may be another role's
		stopProbes, err := serveWaiting(ctx, c, log, "this server is waiting for its key service; its log and keepmq doctor say why")
		if err != nil {
			return err
		}
		defer stopProbes()
	}
	defer os.Remove(f.join(lockedFile))
	var logged time.Time
	for pause := (sleep.Backoff{Min: 250 * time.Millisecond, Max: 5 * time.Second}); keyring.IsLocked(why); {
		if time.Since(logged) > time.Minute {
			log.Error("waiting for the key service", "err", why)
			logged = time.Now()
		}
		_ = f.write(lockedFile, []byte(why.Error()), 0o644) // the log has it too
		waiting(why)
		if !pause.Wait(ctx) {
			return ctx.Err()
		}
		why = f.master(c).Load(ctx)
	}
	return why
}

// WaitingForKey says why the process in a data folder cannot unlock its master key. It is nil if none waits.
func WaitingForKey(data string) error {
	f := &folder{path: data}
	why, _ := os.ReadFile(f.join(lockedFile)) // usually there is none
	if len(why) == 0 || !f.inUse() {
		return nil
	}
	return errs.E(errs.Unavailable, "the server is waiting for its key service: %s", why)
}

// CheckKeyService reports whether this process can unlock the master key, if a key service protects it, and whether that key is missing.
func CheckKeyService(ctx context.Context, c config.Config) error {
	key := filepath.Join(c.Data, keyring.MasterName)
	_, noKey := os.Stat(key)
	_, noRoots := os.Stat(filepath.Join(c.Data, trustFiles[0])) // which the first start writes
	if errors.Is(noKey, os.ErrNotExist) && noRoots == nil {
		return fmt.Errorf("the master key is missing, so the server will not start; put back %s from your copy", key)
	}
	if p, err := keyring.ReadProtection(c.Data); err != nil || p.Kind == keyring.File {
		return nil //nolint:nilerr // the configuration may be for a folder that is not there yet
	}
	k := newFolderKeys(c.Data, c.CA)
	err := k.master.Load(ctx)
	return errors.Join(err, k.close())
}
