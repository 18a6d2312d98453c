package cli

import (
	"context"
	"errors"
	"strings"

	"github.com/coreos/go-systemd/v22/daemon"

	"github.com/keepmq/keepmq/internal/server/config"
	"github.com/keepmq/keepmq/internal/server/node"
	"github.com/keepmq/keepmq/internal/storage/keyring"
)

// whenUnlocked calls run once the key service, if there is one, unlocks the master key.
func whenUnlocked(ctx context.Context, e *env, c config.Config, run func() error) error {
	log := e.logger(c.Log)
	for {
		err := node.AwaitKeyService(ctx, c, log, notifyWaiting)
		if errors.Is(err, context.Canceled) { // stopped while it was waiting
			return nil
		}
		if err != nil {
			return err
		}
		if err := run(); !keyring.IsLocked(err) { // if it is locked, the key service is unavailable again
			return err
		}
	}
}

// notifyWaiting shows the reason in systemctl status, and keeps systemd from giving up.
func notifyWaiting(why error) {
	status := strings.Join(strings.Fields(why.Error()), " ")
	_, _ = daemon.SdNotify(false, "EXTEND_TIMEOUT_USEC=120000000\nSTATUS=Waiting: "+status) // the log has it too
}
