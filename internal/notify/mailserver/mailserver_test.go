package mailserver

import (
	"context"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/mail"
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/iamtest"
	"github.com/keepmq/keepmq/internal/storage/store"
	"github.com/keepmq/keepmq/internal/storage/store/dbtest"
	"github.com/keepmq/keepmq/test/framework/mailbox"
)

func TestMain(m *testing.M) { os.Exit(dbtest.Main(m)) }

// password has a quote (RainLoop/rainloop-webmail#851), and spaces at its ends.
var password = Secrets{Password: secret.New(` tractor"sings `)}

const recipient = "ann@example.com"

// start returns the Service of a server that has just started, and the mail server of its configuration is sender's.
func start(t *testing.T, w *iamtest.World, sender *mail.Sender) *Service {
	s := New(Config{DB: w.File, Ring: w.Ring, People: w.People, Sender: sender, Log: w.Core().Log})
	require.OK(t, s.Load(t.Context()))
	return s
}

func settingsOf(t *testing.T, box *mailbox.Server) Settings {
	ca, err := os.ReadFile(box.CA(t))
	require.OK(t, err)
	return Settings{Server: box.Addr, Username: "keepmq", From: "KeepMQ <keepmq@example.org>", CA: string(ca)}
}

func wantError(t *testing.T, err error, text string) {
	t.Helper()
	if !strings.Contains(errs.Message(err), text) {
		t.Errorf("got %v, want %q", err, text)
	}
}

func TestPassword(t *testing.T) {
	t.Parallel()
	w, ctx, box := iamtest.NewWorld(t), t.Context(), mailbox.New(t, mailbox.Options{})
	s, x := start(t, w, new(mail.Sender)), settingsOf(t, box)
	require.OK(t, s.Set(ctx, w.Admin, x, password))

	// An empty field keeps it when saving (akaunting/akaunting#661, SuiteCRM/SuiteCRM#3841) and when testing
	// (mattermost/mattermost#3685), and so does a restart (PHPfox-Official/phpfox-v4-issues#2355).
	x.From, x.CA = "other@example.org", strings.ReplaceAll(x.CA, "\n", "\r\n")
	require.OK(t, s.Set(ctx, w.Admin, x, Secrets{}))
	require.OK(t, s.Test(ctx, w.Admin, recipient))
	require.OK(t, s.Try(ctx, w.Admin, x, Secrets{}, recipient))
	require.OK(t, start(t, w, new(mail.Sender)).Test(ctx, w.Admin, recipient))
	if got := strings.Join(box.Logins(), ""); got != strings.Repeat("\x00keepmq\x00"+password.Password.Reveal(), 3) {
		t.Errorf("logins: %q", got)
	}

	// It goes nowhere else (PostHog/posthog#82238, matomo-org/matomo#18387).
	otherServer, otherUser, otherCA := x, x, x
	otherServer.Server, otherUser.Username, otherCA.CA = mailbox.New(t, mailbox.Options{}).Addr, "other", ""
	for _, changed := range []Settings{otherServer, otherUser, otherCA} {
		wantError(t, s.Set(ctx, w.Admin, changed, Secrets{}), "password is needed")
		wantError(t, s.Try(ctx, w.Admin, changed, Secrets{}, recipient), "password is needed")
	}
	row, err := store.Value[[]byte](store.ForAll(ctx), w.File, `SELECT settings FROM mail_server`)
	require.OK(t, err)
	if all := string(row) + w.Log.String() + strings.Join(w.Records(t), ""); strings.Contains(all, "tractor") || !strings.Contains(all, "mail.set") {
		t.Errorf("the row, the log and the audit log: %q", all)
	}
}

func TestClientSecret(t *testing.T) {
	t.Parallel()
	w, ctx, box := iamtest.NewWorld(t), t.Context(), mailbox.New(t, mailbox.Options{})
	s, x := start(t, w, new(mail.Sender)), settingsOf(t, box)
	require.OK(t, s.Set(ctx, w.Admin, x, password))
	x.TokenURL, x.ClientID, x.Connections = box.RequireOAuth(t).URL, mailbox.ClientID, 1
	wantError(t, s.Test(ctx, w.Admin, recipient), "Microsoft 365 needs OAuth")
	wantError(t, s.Set(ctx, w.Admin, x, Secrets{}), "client_secret is needed") // the password does not become it
	wantError(t, s.Set(ctx, w.Admin, x, password), "password is not used with OAuth")
	require.OK(t, s.Set(ctx, w.Admin, x, Secrets{ClientSecret: secret.New(mailbox.ClientSecret)}))
	require.OK(t, s.Set(ctx, w.Admin, x, Secrets{}))
	restarted := start(t, w, new(mail.Sender))
	require.OK(t, restarted.Test(ctx, w.Admin, recipient))
	if n := restarted.Sender.Config().Connections; n != 1 {
		t.Errorf("%d connections", n)
	}

	otherServer, otherURL, otherCA, noOAuth := x, x, x, x
	otherServer.Server, otherURL.TokenURL, otherCA.CA, noOAuth.OAuthClient = "127.0.0.1:1", x.TokenURL+"2", "", mail.OAuthClient{}
	for _, changed := range []Settings{otherServer, otherURL, otherCA} {
		wantError(t, s.Set(ctx, w.Admin, changed, Secrets{}), "client_secret is needed")
		wantError(t, s.Try(ctx, w.Admin, changed, Secrets{}, recipient), "client_secret is needed")
	}
	wantError(t, s.Set(ctx, w.Admin, noOAuth, Secrets{}), "password is needed")
	row, err := store.Value[[]byte](store.ForAll(ctx), w.File, `SELECT settings FROM mail_server`)
	require.OK(t, err)
	if all := string(row) + w.Log.String() + strings.Join(w.Records(t), ""); strings.Contains(all, "tractor") {
		t.Errorf("the row, the log and the audit log: %q", all)
	}
}

func TestWhoMayChangeIt(t *testing.T) {
	t.Parallel()
	w, ctx := iamtest.NewWorld(t), t.Context()
	s, x := start(t, w, new(mail.Sender)), settingsOf(t, mailbox.New(t, mailbox.Options{}))
	require.OK(t, s.Set(ctx, w.Admin, x, password))
	for _, a := range []iam.Actor{w.NewPerson(t, "bob"), w.System()} {
		for _, err := range []error{s.Set(ctx, a, x, password), s.Try(ctx, a, x, password, recipient), s.Delete(ctx, a)} {
			if errs.CodeOf(err) != errs.Denied {
				t.Errorf("%v: %v", a.Principal, err)
			}
		}
	}
	inFile, err := mail.New(mail.Config{Server: "file.invalid:587", From: recipient})
	require.OK(t, err)
	wantError(t, start(t, w, inFile).Set(ctx, w.Admin, x, password), "alerts.mail")
	if inFile.Config().Server != "file.invalid:587" {
		t.Error("the stored settings have replaced the configuration's")
	}
	require.OK(t, s.Ways()["mail-server"].Cancel(ctx, w.Admin, "", x.Server))
	if s.Sender.Ready() {
		t.Error("it still sends after containment")
	}
}

func TestFailuresAreExplained(t *testing.T) {
	t.Parallel()
	w := iamtest.NewWorld(t)
	s := start(t, w, new(mail.Sender))
	box := mailbox.New(t, mailbox.Options{})
	box.Refuse("550 tractor")
	untrusted, implicit := settingsOf(t, box), settingsOf(t, box)
	untrusted.CA, implicit.TLS = "", Implicit
	for want, x := range map[string]Settings{
		"the recipient's address (550);":                   settingsOf(t, box),
		"is not trusted":                                   untrusted,
		"choose STARTTLS":                                  implicit,
		"sends nothing without TLS":                        settingsOf(t, mailbox.New(t, mailbox.Options{Plain: true})),
		"587; tls must be starttls or implicit; from must": {Server: "smtp://mail.invalid", TLS: "none"},
	} {
		wantError(t, s.Try(t.Context(), w.Admin, x, password, recipient), want)
	}
	if s.Sender.Ready() {
		t.Error("a test has changed the settings")
	}

	// Each side waits for the other. On a slow machine, the time may end before the connection is made.
	sender, err := account{Settings: settingsOf(t, mailbox.New(t, mailbox.Options{Implicit: true}))}.sender()
	require.OK(t, err)
	ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
	defer cancel()
	if got := mail.Explain(sender.Deliver(ctx, recipient, mail.Email{})); !strings.Contains(got, "choose implicit") && !strings.Contains(got, "firewall") {
		t.Error(got)
	}
}
