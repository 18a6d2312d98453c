package cli_test

import (
	"os"
	"strings"
	"testing"
	"time"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/keepmq/keepmq/internal/server/config"
	"github.com/keepmq/keepmq/test/framework/mailbox"
)

type mailboxKey struct{}

// An inbox is the e-mails of a script, and how many of a subject it has read.
type inbox struct {
	*mailbox.Server
	read map[string]int
}

// withMail gives the server of the scripts about e-mail a mail server.
func withMail(t *testing.T, e *testscript.Env, c *config.Config) {
	if !strings.Contains(e.WorkDir, "script-letter") {
		return
	}
	s := mailbox.New(t, mailbox.Options{})
	c.Alerts.Mail.Server, c.Alerts.Mail.From, c.Alerts.Mail.CA = s.Addr, "keepmq@example.org", s.CA(t)
	e.Values[mailboxKey{}] = &inbox{s, map[string]int{}}
}

// letter FILE ADDRESS SUBJECT… waits for an e-mail with a subject that was not read yet,
// and writes the code in the latest, or else its first link, to FILE, before the lines
// that are there.
func letter(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) < 3 {
		ts.Fatalf("usage: letter FILE ADDRESS SUBJECT…")
	}
	in, subject := ts.Value(mailboxKey{}).(*inbox), strings.Join(args[2:], " ")
	for end := time.Now().Add(time.Minute); time.Now().Before(end); time.Sleep(10 * time.Millisecond) {
		what, n := "", 0
		for _, l := range in.All(args[1]) {
			if l.Subject != subject {
				continue
			}
			if what = l.Code(); what == "" {
				what = l.Links()[0]
			}
			n++
		}
		if n > in.read[args[1]+subject] {
			in.read[args[1]+subject] = n
			file := ts.MkAbs(args[0])
			rest, _ := os.ReadFile(file) // there may be none
			ts.Check(os.WriteFile(file, []byte(what+"\n"+string(rest)), 0o600))
			return
		}
	}
	ts.Fatalf("no e-mail %q to %s", subject, args[1])
}
