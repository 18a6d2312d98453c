package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/keepmq/keepmq/internal/base/background"
	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/cluster/rolelink"
	"github.com/keepmq/keepmq/internal/mqtt/quota"
	"github.com/keepmq/keepmq/internal/pki/caremote"
	"github.com/keepmq/keepmq/internal/server/config"
	"github.com/keepmq/keepmq/internal/storage/audit"
	"github.com/keepmq/keepmq/internal/storage/keyring"
	"github.com/keepmq/keepmq/internal/storage/sealed"
	"github.com/keepmq/keepmq/internal/storage/store/sqlite"
)

// checkRole refuses a folder that is for something else.
func (f *folder) checkRole(authority bool) error {
	if authority {
		return f.claim(config.RoleCA)
	}
	return f.claim("")
}

// An Authority is the certificate authority as a process of its own.
type Authority struct {
	node     *Node // with the parts that it has in common with a server
	server   *caremote.Server
	listener net.Listener

	identity     *rolelink.Peer // nil: servers are paired by hand
	linkListener net.Listener
}

// OpenAuthority builds the certificate authority in the data folder that c names,
// and opens its port. It does not serve yet.
func OpenAuthority(ctx context.Context, c config.Config, log *slog.Logger) (_ *Authority, err error) {
	n := &Node{config: c, log: log, limitLog: quota.NewLog(nil)}
	a := &Authority{node: n}
	defer func() {
		if err != nil {
			err = errors.Join(err, a.Close())
		}
	}()
	if c.Store.Driver != config.SQLite {
		return nil, errs.E(errs.Invalid, "store.driver: the certificate authority has its ledger in its own data folder; leave it at %s", config.SQLite)
	}
	if n.folder, err = openFolder(c.Data); err != nil {
		return nil, err
	}
	if err := n.folder.checkRole(true); err != nil {
		return nil, err
	}
	if err := n.openStore(ctx); err != nil {
		return nil, err
	}
	if err := n.openRing(ctx); err != nil {
		return nil, err
	}
	if n.audit, err = audit.Open(ctx, n.db, n.ring); err != nil {
		return nil, err
	}
	n.sealOldData(ctx) // an authority's log is short, and the next start would continue
	if err := n.openCA(ctx); err != nil {
		return nil, err
	}
	n.folder.reserve.Fill()
	if err := n.announceDamage(ctx); err != nil {
		return nil, err
	}
	if err := n.ca.KeepChanges(ctx); err != nil {
		return nil, err
	}
	who, err := caremote.OpenIdentity(ctx, n.db, n.ring)
	if err != nil {
		return nil, err
	}
	a.server = caremote.NewServer(n.db, n.ring, n.ca, n.audit, who, log)
	if err := a.offerInvitations(ctx, who); err != nil {
		return nil, err
	}
	a.listener, err = listen(ctx, "ca.listen", c.CA.Listen, a.server.TLS(), maxHTTPS())
	return a, err
}

// Port returns the port at which it answers.
func (a *Authority) Port() int { return a.listener.Addr().(*net.TCPAddr).Port }

// Run answers until ctx ends, and then finishes what was begun. It is called once.
func (a *Authority) Run(ctx context.Context) error {
	var parts sync.WaitGroup
	parts.Go(func() { a.server.Serve(ctx, a.listener) })
	parts.Go(func() { a.node.keepAudit(ctx) })
	if a.identity != nil {
		parts.Go(func() { rolelink.Serve(ctx, a.linkListener, a.node.log, a.identity) })
	}
	parts.Go(func() { a.keepLedger(ctx) })
	parts.Go(func() { a.node.localKeys(a.node.log).Run(ctx) })
	parts.Wait()
	cause := context.Cause(ctx)
	if errors.Is(cause, context.Canceled) {
		cause = nil
	}
	return errors.Join(cause, a.Close())
}

// keepLedger removes entries that ended long ago.
func (a *Authority) keepLedger(ctx context.Context) {
	background.Run(ctx, a.node.log, background.Job{
		Do: func(ctx context.Context) error {
			_, err := a.node.ca.Prune(ctx)
			return err
		},
		Every:   10 * time.Minute,
		Failure: "the ledger of certificates could not be pruned",
	})
}

// Close closes what OpenAuthority opened. Run does it by itself.
func (a *Authority) Close() error {
	for _, ln := range []net.Listener{a.listener, a.linkListener} {
		if ln != nil {
			ln.Close() // Run may have done it
		}
	}
	return a.node.Close()
}

// openLedger opens the store of a certificate authority, whose process may be running.
func openLedger(ctx context.Context, data string) (*sqlite.DB, error) {
	if err := checkAuthorityFolder(data); err != nil {
		return nil, err
	}
	return sqlite.Open(ctx, filepath.Join(data, sqliteFile))
}

func checkAuthorityFolder(data string) error {
	if mark, err := os.ReadFile(filepath.Join(data, roleMark)); strings.TrimSpace(string(mark)) != config.RoleCA {
		return errs.Wrap(errs.NotFound, err, fmt.Sprintf("data folder %s: it holds no separate certificate authority; start one first: keepmq serve --roles ca", data))
	}
	return nil
}

// Peers lists the servers that may ask the certificate authority in the data folder.
func Peers(ctx context.Context, data string) (_ []caremote.Peer, err error) {
	db, err := openLedger(ctx, data)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, db.Close()) }()
	return caremote.Peers(ctx, db)
}

// RemovePeer has the certificate authority in the data folder answer a server no more.
func RemovePeer(ctx context.Context, c config.Config, name string) (err error) {
	db, err := openLedger(ctx, c.Data)
	if err != nil {
		return err
	}
	keys := newFolderKeys(c.Data, c.CA)
	defer func() { err = errors.Join(err, db.Close(), keys.close()) }()
	ring, err := keyring.OpenWith(ctx, keys.master, db)
	if err != nil {
		return err
	}
	if _, err := audit.Open(ctx, db, ring); err != nil {
		return err
	}
	return caremote.RemovePeer(ctx, db, name)
}

// Invite returns a code with which one server can join the certificate authority in
// the data folder. The process may be running.
func Invite(ctx context.Context, c config.Config) (_ secret.String, err error) {
	db, err := openLedger(ctx, c.Data)
	if err != nil {
		return secret.String{}, err
	}
	keys := newFolderKeys(c.Data, c.CA)
	defer func() { err = errors.Join(err, db.Close(), keys.close()) }()
	ring, err := keyring.OpenWith(ctx, keys.master, db)
	if err != nil {
		return secret.String{}, err
	}
	sealed.Use(db, ring)
	who, err := caremote.OpenIdentity(ctx, db, ring)
	if err != nil {
		return secret.String{}, err
	}
	return caremote.Invite(ctx, db, who)
}

// Join pairs the data folder that c names, whose server must not be running, with
// the certificate authority at address.
func Join(ctx context.Context, c config.Config, address string, code secret.String) (err error) {
	n, err := openState(ctx, c, false)
	defer func() { err = errors.Join(err, n.Close()) }()
	if err != nil {
		return err
	}
	return caremote.Join(ctx, n.db, n.ring, address, code)
}

// openState opens a data folder whose process does not run, with its store and keys.
// What is returned is to be closed, whatever the error.
func openState(ctx context.Context, c config.Config, authority bool) (n *Node, err error) {
	n = &Node{config: c, log: slog.New(slog.DiscardHandler)}
	if n.folder, err = openFolder(c.Data); err != nil {
		return n, err
	}
	if err := n.folder.checkRole(authority); err != nil {
		return n, err
	}
	if err := n.openStore(ctx); err != nil {
		return n, err
	}
	if err := n.openRing(ctx); err != nil {
		return n, err
	}
	n.audit, err = audit.Open(ctx, n.db, n.ring)
	return n, err
}
