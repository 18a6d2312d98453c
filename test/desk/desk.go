// Package desk is the fixture of the tests that use one server as its administrator does: at the
// command line and through the API, with devices and small disks, across kills and restores.
package desk

import (
	"fmt"
	"net/http"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/test/server"
)

// Patience bounds everything that should happen at once.
const Patience = 30 * time.Second

// A Desk is one server with an administrator at the command line.
type Desk struct {
	Endpoint
	Server *server.Server
	API    *server.API
	Home   string   // where commands run
	Org    string   // that commands go to
	Args   []string // of the server
	Env    []string // of commands
}

// New starts a server in dir, with the plain organisation plain1 and its MQTT user "someone".
func New(t *testing.T, dir string, args ...string) *Desk {
	d := &Desk{Endpoint: Endpoint{T: t, Dir: dir}, Home: t.TempDir(), Org: "plain1", Args: args}
	d.Start()
	d.API = d.Server.SignIn()
	d.API.Call(http.MethodPost, "/orgs", map[string]string{"id": "plain1", "profile": "plain"}, nil)
	d.API.Call(http.MethodPost, "/orgs/plain1/users", map[string]string{"name": "someone"}, &d.User)
	return d
}

// NewEmpty returns a desk for a server that has only its first organisation.
func NewEmpty(t *testing.T, dir string) *Desk {
	d := &Desk{Endpoint: Endpoint{T: t, Dir: dir}, Home: t.TempDir()}
	d.Start()
	d.API = d.Server.SignIn()
	return d
}

// NewFleet returns a desk whose commands go to the first organisation, which has devices.
func NewFleet(t *testing.T, args ...string) *Desk {
	d := New(t, filepath.Join(t.TempDir(), "data"), args...)
	d.Org, d.Welcome = d.Server.Org, d.Server.Welcome
	d.Keepmq("", "limit", "preset", "installation")
	return d
}

// Start starts the server again, on new ports.
func (d *Desk) Start() {
	d.T.Helper()
	d.Server = server.Start(d.T, d.Dir, d.Args...)
	d.Broker, d.TLS = fmt.Sprint("127.0.0.1:", d.Server.MQTTPort), d.Server.TLS()
	if d.API != nil {
		d.API = d.API.On(d.Server)
	}
}

// Restored restores into a new folder, and returns a desk for a server there.
func (d *Desk) Restored(from string, more []string, config ...string) *Desk {
	d.T.Helper()
	c := *d
	c.Endpoint, c.Args = Endpoint{T: d.T, Dir: filepath.Join(d.T.TempDir(), "data"), User: d.User, Welcome: d.Welcome}, config
	d.Keepmq("Restored the backup", append(append([]string{"restore", "--from", from, "--identity", "key.txt", "--data", c.Dir}, more...), config...)...)
	c.Start()
	return &c
}

// OnAnotherMachine returns a desk that has saved no roots.
func (d *Desk) OnAnotherMachine() *Desk {
	other := *d
	other.Home = d.T.TempDir()
	return &other
}

// Must ends the test if there is an error.
func (d *Desk) Must(err error) {
	d.T.Helper()
	if err != nil {
		d.T.Fatal(err)
	}
}

// Await waits until done returns true.
func (d *Desk) Await(what string, done func() bool) {
	d.T.Helper()
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	for deadline := time.Now().Add(Patience); !done(); <-tick.C {
		if time.Now().After(deadline) {
			d.T.Fatalf("still waiting until %s:\n%s", what, d.Server.Log())
		}
	}
}

// Logs waits until the server's log matches want.
func (d *Desk) Logs(want string) {
	d.T.Helper()
	d.Await("the log says "+want, func() bool { return regexp.MustCompile(want).MatchString(d.Server.Log()) })
}

// Alert returns the subject and summary of an organisation's alert, or "".
func (d *Desk) Alert(org, rule string) string {
	var l struct {
		Items []struct{ Rule, Subject, Summary string }
	}
	d.API.Call(http.MethodGet, "/orgs/"+org+"/alerts", nil, &l)
	for _, a := range l.Items {
		if a.Rule == rule {
			return a.Subject + ": " + a.Summary
		}
	}
	return ""
}

// Told reports whether any alert of the desk's organisation says text.
func (d *Desk) Told(text string) bool {
	var l struct{ Items []struct{ Summary string } }
	d.API.Call(http.MethodGet, "/orgs/"+d.Org+"/alerts", nil, &l)
	return strings.Contains(fmt.Sprint(l.Items), text)
}
