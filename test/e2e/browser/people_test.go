package browser

import (
	"net/http"
	"path/filepath"
	"testing"

	"github.com/keepmq/keepmq/test/framework/mailbox"
	"github.com/keepmq/keepmq/test/framework/server"
)

// A person confirms an address, is asked on a new device, disowns a sign-in, and gets
// a new password; another accepts an invitation. All of it follows from e-mails.
func TestPeople(t *testing.T) {
	t.Parallel()
	letters := t.TempDir()
	s := server.Start(t, filepath.Join(t.TempDir(), "data"), "--config", mailbox.New(t, mailbox.Options{Dir: letters}).Config(t))
	api := s.SignIn()
	api.Call(http.MethodPost, "/orgs/"+s.Org+"/invitations", map[string]any{"email": "bob@example.com", "role": "auditor"}, nil)
	facts := run(t, s, "people.mjs", map[string]any{"letters": letters})
	compare(t, facts, map[string]string{
		"asked for the address": `"We are sending a code to the address. Enter it below."`,
		"confirmed":             `"The address is confirmed."`,
		"on a new device":       `"Is it you?"`,
		"a wrong code":          `"The e-mail address, the password or the code is wrong."`,
		"with the code":         `"/"`,
		"disowned":              `"You are signed out everywhere"`,
		"the other session":     `"/sign-in"`,
		"link for the password": `"The password is set"`,
		"signed in with it":     `"/"`,
		"asked again":           `true`,
		"used link":             `true`,
		"invited":               `["You are invited","/welcome"]`,
		"violations":            `[]`,
	})
}
