package node

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/keepmq/keepmq/internal/base/background"
	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/sleep"
	"github.com/keepmq/keepmq/internal/operations/convert"
	"github.com/keepmq/keepmq/internal/pki/ca"
	"github.com/keepmq/keepmq/internal/pki/caremote"
	"github.com/keepmq/keepmq/internal/server/config"
	"github.com/keepmq/keepmq/internal/server/selfcheck"
	"github.com/keepmq/keepmq/internal/storage/audit"
	"github.com/keepmq/keepmq/internal/storage/corruption"
	"github.com/keepmq/keepmq/internal/storage/keyring"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// state is the base of control: a data folder, the SQL database, its keys, the audit log and the certificate
// authority. A separate authority and the commands for a stopped server need nothing more.
type state struct {
	closers
	config config.Config
	log    *slog.Logger
	health *selfcheck.Monitor // of the whole process

	installation *installationCheck // set when the folder is opened

	folder *folder
	db     store.DB
	lost   <-chan struct{} // closed when another process has taken the database; nil: never
	ring   *keyring.Ring
	audit  *audit.Log
	ca     *ca.CA
	link   *caremote.Link // to the authority, if that is another process

	converting  bool                                           // data of an earlier release is left to be converted
	auditTail   string                                         // the checkpoint that was saved last
	shareTail   func(checkpoint string) error                  // gives a new checkpoint to the other nodes; nil: they need none
	alertDamage func(context.Context, corruption.Report) error // nil: there are no organisations to alert
}

// openState opens a data folder that no process uses, up to its audit log. role is as for folder.claim.
// The result must be closed, also after an error.
func openState(ctx context.Context, c config.Config, log *slog.Logger, role string) (*state, error) {
	s := &state{config: c, log: log, health: selfcheck.NewMonitor(log)}
	claim := func(context.Context) error { return s.folder.claim(role) }
	return s, runSteps(ctx, s.openFolder, claim, s.openDatabase, s.checkInstallation, s.openRing, s.openAudit)
}

func (s *state) openFolder(ctx context.Context) (err error) {
	s.installation = newInstallationCheck(s.config)
	if err := s.checkInstallationFirst(ctx); err != nil {
		return err
	}
	if s.installation.folder.isOlder() { // once it is opened, the earlier release cannot be started again
		if err := errors.Join(checkFiles(s.config)...); err != nil {
			return err
		}
	}
	s.folder, err = openFolder(s.config.Data)
	if err != nil {
		return err
	}
	s.onClose(s.folder.close)
	return nil
}

// checkFolder refuses a folder in which control cannot start.
func (s *state) checkFolder(context.Context) error {
	if !s.folder.lacks(restoreMark) {
		return errs.E(errs.Invalid, "data folder %s: a restore was interrupted; run keepmq restore again", s.folder.path)
	}
	return s.folder.claim("")
}

func (s *state) openAudit(ctx context.Context) (err error) {
	s.audit, err = audit.Open(ctx, s.db, s.ring)
	return err
}

// unlock opens the keys and the audit log in control's database, and reports their damage.
func (s *state) unlock(ctx context.Context) error {
	if err := runSteps(ctx, s.checkInstallation, s.openRing, s.openAudit, s.checkState); err != nil {
		return err
	}
	if err := s.ring.LoadAll(ctx); err != nil {
		return err
	}
	s.convertAtStart(ctx)
	return nil
}

// Host returns the name under which people reach the node.
func (s *state) Host() string { return s.config.Domain }

// CAFile returns the file with the authority that clients need to trust.
func (s *state) CAFile() string { return s.folder.join("ca.pem") }

// slowStepsAtStart is how long a start waits for the slow conversions. A large audit log takes longer, and its
// rest is sealed while the server runs.
const slowStepsAtStart = 10 * time.Second

// convertAtStart converts the data of earlier releases, and has SQLite erase their clear text. A failure does not stop
// the start, because one organisation's damaged key must not keep the others from working.
func (s *state) convertAtStart(ctx context.Context) {
	if err := s.convert(ctx, time.Now().Add(slowStepsAtStart)); err != nil {
		s.log.Warn("data from an earlier release is not all converted yet; that continues in the background", "reason", err)
		s.converting = true
		return
	}
	db, ok := s.db.(interface{ Scrub(context.Context) error })
	if !ok {
		return
	}
	if err := db.Scrub(ctx); err != nil {
		s.log.Warn("the database file may still hold clear text from an earlier release; free as much space as it takes, and restart", "err", err)
	}
}

// keepConverting converts the data that convertAtStart did not finish.
func (s *state) keepConverting(ctx context.Context) {
	job := background.Job{
		Do:      func(ctx context.Context) error { return s.convert(ctx, time.Time{}) },
		Retry:   sleep.Backoff{Min: time.Second, Max: 10 * time.Minute},
		Failure: "cannot convert data from an earlier release; retrying",
	}
	if s.converting && background.UntilDone(ctx, s.log, job) {
		s.log.Info("data from an earlier release is converted; the next start removes the last clear text from the database file")
	}
}

func (s *state) convert(ctx context.Context, deadline time.Time) error {
	return convert.Run(ctx, convert.State{DB: s.db, Ring: s.ring, Operators: s.config.Alerts.Recipients, Audit: s.audit, Deadline: deadline})
}
