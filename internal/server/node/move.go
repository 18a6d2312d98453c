package node

import (
	"context"
	"errors"
	"io/fs"
	"os"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/pki/ca"
	"github.com/keepmq/keepmq/internal/pki/caremote"
	"github.com/keepmq/keepmq/internal/server/config"
)

// MoveAuthority makes the certificate authority of the data folder that c names, whose
// server must not be running, a process of its own: with a new data folder, to be
// carried to the machine where it will answer at address.
func MoveAuthority(ctx context.Context, c config.Config, to, address string) (err error) {
	if _, err := os.Lstat(to); !errors.Is(err, fs.ErrNotExist) {
		return errs.Wrap(errs.Conflict, err, to+" already exists; name a new folder")
	}
	server, err := openState(ctx, c, silentLog(), "")
	defer func() { err = errors.Join(err, server.Close()) }()
	if err != nil {
		return err
	}
	there := config.Default()
	there.Data = to
	authority, err := openState(ctx, there, silentLog(), config.RoleCA)
	if err == nil {
		err = caremote.Move(ctx, ca.Place{DB: server.db, Ring: server.ring}, ca.Place{DB: authority.db, Ring: authority.ring}, address)
	}
	err = errors.Join(err, authority.Close())
	if err != nil && !server.gaveUp(ctx) {
		// Nothing depends on the folder, and the keys in it are copies.
		err = errors.Join(err, os.RemoveAll(to))
	}
	return err
}

// gaveUp reports whether the keys of the authority are elsewhere, or may be.
func (s *state) gaveUp(ctx context.Context) bool {
	linked, err := caremote.Linked(ctx, s.db)
	return err != nil || linked
}
