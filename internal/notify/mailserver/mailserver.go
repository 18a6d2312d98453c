// Package mailserver lets an administrator set up and test the SMTP server while KeepMQ runs.
//
// Whoever controls that server can read the links that reset passwords, so a change needs the same proof as exporting the
// installation's keys. A password or client secret is sealed, never returned, and sent only to the server that it was given for.
package mailserver

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"sync"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/mail"
	"github.com/keepmq/keepmq/internal/base/ratelimit"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/mailqueue"
	"github.com/keepmq/keepmq/internal/iam/people"
	"github.com/keepmq/keepmq/internal/storage/store"
)

const sealPurpose = "mail server/1"

// outage is what callers see when the store fails.
const outage errs.Outage = "the mail server's settings cannot be read or changed now; try again"

var errInFile = errs.E(errs.Conflict, "the server's configuration sets the mail server; change alerts.mail there, or remove it")

// A Config is what a Service works with. All fields are required.
type Config struct {
	DB     store.DB
	Ring   mailqueue.Sealer
	People *people.Service
	// Sender sends all e-mail. If it is already ready, its settings come from the server's configuration, and are never replaced.
	Sender *mail.Sender
	Log    *slog.Logger
}

// A Service stores the settings, and applies them to the Sender. It is safe for concurrent use.
type Service struct {
	Config
	inFile  bool
	tests   ratelimit.Limiter[string]
	loading sync.Mutex // held during Load, so that the Sender ends up with the latest settings
}

// New returns a Service, which needs Load.
func New(c Config) *Service { return &Service{Config: c, inFile: c.Sender.Ready()} }

// Load gives the Sender the stored settings.
func (s *Service) Load(ctx context.Context) error {
	if s.inFile {
		return nil
	}
	s.loading.Lock()
	defer s.loading.Unlock()
	x, err := s.stored(ctx)
	if err != nil {
		return err
	}
	sender, err := x.sender()
	if err != nil {
		return err
	}
	s.Sender.Use(sender)
	return nil
}

func (s *Service) stored(ctx context.Context) (account, error) {
	x, err := store.Read(store.ForAll(ctx), s.DB, func(tx *store.Tx) (account, error) { return s.read(ctx, tx) })
	return x, outage.Wrap(err)
}

// read returns the zero account if none is stored, or if the stored one is damaged. Damage must not keep the server from starting.
func (s *Service) read(ctx context.Context, tx *store.Tx) (x account, err error) {
	rows, err := store.Column[[]byte](ctx, tx, `SELECT settings FROM mail_server`)
	if err != nil || len(rows) == 0 {
		return x, err
	}
	plain, err := s.Ring.Open(sealPurpose, rows[0])
	if err != nil {
		s.Log.Error("the mail server's settings are damaged; set it up again", "err", err)
		return x, nil
	}
	err = json.Unmarshal(plain, &x)
	return x, errs.While("decode the mail server's settings", err)
}

// A Status has the settings in use. Its Server is empty if there are none.
type Status struct {
	Settings
	InFile bool // they are from the server's configuration
}

// Status returns the settings to an administrator.
func (s *Service) Status(ctx context.Context, a iam.Actor) (Status, error) {
	if err := a.MayAdminister(); err != nil {
		return Status{}, err
	}
	if !s.inFile {
		x, err := s.stored(ctx)
		return Status{Settings: x.Settings}, err
	}
	c := s.Sender.Config()
	x := Settings{Server: c.Server, TLS: StartTLS, Username: c.Username, From: c.From, Connections: c.Connections, OAuthClient: c.OAuth}
	if c.Implicit {
		x.TLS = Implicit
	}
	return Status{x, true}, nil
}

func (s *Service) mayChange(ctx context.Context, a iam.Actor) error {
	if err := s.People.MayTakeKeys(ctx, a); err != nil {
		return err
	}
	if s.inFile {
		return errInFile
	}
	return nil
}

// Set replaces the settings. An empty secret keeps the stored one, unless the server, the user name, the CA or the OAuth client changes.
func (s *Service) Set(ctx context.Context, a iam.Actor, to Settings, secrets Secrets) error {
	if err := s.mayChange(ctx, a); err != nil {
		return err
	}
	return s.change(ctx, func(tx *store.Tx, old account) error {
		x, err := old.changed(to, secrets)
		if err != nil {
			return err
		}
		plain, err := json.Marshal(x)
		if err != nil {
			return err
		}
		sealed, err := s.Ring.Seal(sealPurpose, plain)
		if err != nil {
			return fmt.Errorf("seal the mail server's settings: %w", err)
		}
		const q = `INSERT INTO mail_server (id, settings) VALUES (1, $1) ON CONFLICT (id) DO UPDATE SET settings = excluded.settings`
		if err := store.Exec(ctx, tx, q, sealed); err != nil {
			return err
		}
		// The user name is left out, because some providers use their token as the user name too.
		detail := map[string]any{"server_before": old.Server, "tls": x.TLS, "own_ca": x.CA != "", "other_account": x.Username != old.Username}
		if x.UsesOAuth() {
			detail["oauth"] = cmp.Or(x.Tenant, x.TokenURL)
		}
		return a.Record(ctx, tx, "", "mail.set", x.Server, detail)
	})
}

// Delete removes the stored settings, also if those of the configuration hide them.
func (s *Service) Delete(ctx context.Context, a iam.Actor) error {
	if err := s.People.MayTakeKeys(ctx, a); err != nil {
		return err
	}
	return s.change(ctx, func(tx *store.Tx, old account) error {
		tx.Raise(store.Urgent) // containment must work on a full disk
		deleted, err := store.Affected(ctx, tx, `DELETE FROM mail_server`)
		switch {
		case err != nil:
			return err
		case deleted == 0 && s.inFile:
			return errInFile
		case deleted == 0:
			return errNone
		}
		return a.Record(ctx, tx, "", "mail.delete", old.Server, nil)
	})
}

var errNone = errs.E(errs.NotFound, "no mail server is set up")

// change runs fn in a transaction. It loads the settings even after an error, since a commit may succeed without an answer.
func (s *Service) change(ctx context.Context, fn func(tx *store.Tx, old account) error) error {
	err := s.DB.Update(store.ForAll(ctx), func(tx *store.Tx) error {
		old, err := s.read(ctx, tx)
		if err != nil {
			return err
		}
		return fn(tx, old)
	})
	return errors.Join(outage.Wrap(err), s.Load(context.WithoutCancel(ctx)))
}
