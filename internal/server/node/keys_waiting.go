package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/sleep"
	"github.com/keepmq/keepmq/internal/server/config"
	"github.com/keepmq/keepmq/internal/storage/keyring"
)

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
