package operations

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	keepmq "github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/mqtt"
	"github.com/keepmq/keepmq/internal/mqtt/client"
	"github.com/keepmq/keepmq/test/framework/server"
)

// A plant is an organisation on a running server, with a command line that is signed in.
type plant struct {
	t      *testing.T
	server *server.Server
	api    *server.API
	config string // the command line's folder
	org    string
	key    keepmq.AppWithToken // if set, commands use it
}

type object = map[string]any

// startPlant starts a server with an organisation of the profile plain.
func startPlant(t *testing.T) plant {
	s := server.Start(t, filepath.Join(t.TempDir(), "data"), "--https", freeAddress(t))
	p := plant{t: t, server: s, api: s.SignIn(), config: t.TempDir()}
	var login struct{ Code string }
	p.api.Call(http.MethodPost, "/me/sign-in-codes", object{"purpose": "cli"}, &login)
	_, err := p.try(login.Code, "login", "--server", s.ConsoleURL, "--ca", s.CAFile)
	require.OK(t, err)
	return p.newOrg("plain")
}

func (p plant) newOrg(profile string) plant {
	var org struct{ ID string }
	p.api.Call(http.MethodPost, "/orgs", object{"profile": profile}, &org)
	p.org = org.ID
	return p
}

func (p plant) call(method, path string, in, out any) {
	p.t.Helper()
	p.api.Call(method, "/orgs/"+p.org+path, in, out)
}

// withKey returns p acting through a new API key.
func (p plant) withKey(rights object) plant {
	p.call(http.MethodPost, "/apps", rights, &p.key)
	return p
}

// try runs a command, and returns its standard output. The error has its standard error.
func (p plant) try(stdin string, args ...string) (string, error) {
	cmd := exec.CommandContext(p.t.Context(), server.Program(p.t), args...)
	cmd.Env = []string{"KEEPMQ_CONFIG_DIR=" + p.config, "KEEPMQ_ORG=" + p.org}
	if p.key.Key != "" {
		cmd.Args, cmd.Env = append(cmd.Args, "--key", p.key.Key), append(cmd.Env, "KEEPMQ_TOKEN="+p.key.Token)
	}
	cmd.Stdin = strings.NewReader(stdin + "\n")
	out, err := cmd.Output()
	if exit := new(exec.ExitError); errors.As(err, &exit) {
		err = fmt.Errorf("%q: %s", args, exit.Stderr)
	}
	return string(out), err
}

// prints checks that a command succeeds with output that matches a pattern, and returns that output.
func (p plant) prints(pattern string, args ...string) string {
	p.t.Helper()
	out, err := p.try("", args...)
	if err != nil || !regexp.MustCompile(pattern).MatchString(out) {
		p.t.Errorf("%q: want %s, got %v:\n%s", args, pattern, err, out)
	}
	return out
}

// refuses checks that a command fails with a message that matches a pattern.
func (p plant) refuses(pattern string, args ...string) {
	p.t.Helper()
	out, err := p.try("", args...)
	if err == nil || !regexp.MustCompile(pattern).MatchString(err.Error()) {
		p.t.Errorf("%q: want the error %s, got %v:\n%s", args, pattern, err, out)
	}
}

func (p plant) login(clientID, name, password string) client.Config {
	return client.Config{Address: fmt.Sprint("localhost:", p.server.MQTTPort), TLS: p.server.TLS(),
		ClientID: clientID, Username: name, Password: secret.New(password), CleanStart: true}
}

// user creates an MQTT user, and returns its login with the client id "c-NAME".
func (p plant) user(user object) client.Config {
	p.t.Helper()
	var made struct{ Password string }
	p.call(http.MethodPost, "/users", user, &made)
	return p.login(fmt.Sprint("c-", user["name"]), fmt.Sprint(p.org, "/", user["name"]), made.Password)
}

// A peer is a connected MQTT client.
type peer struct {
	*client.Client
	t *testing.T
}

func (p plant) dial(c client.Config, filters ...string) peer {
	p.t.Helper()
	conn, err := client.Dial(p.t.Context(), c)
	require.OK(p.t, err)
	p.t.Cleanup(conn.Abort)
	x := peer{conn, p.t}
	for _, filter := range filters {
		if !x.subscribes(filter) {
			p.t.Fatalf("%s may not subscribe to %s", c.ClientID, filter)
		}
	}
	return x
}

func (x peer) subscribes(filter string) bool {
	codes, err := x.Subscribe(x.t.Context(), mqtt.Subscription{Filter: filter, QoS: 1})
	return err == nil && !codes[0].IsError()
}

func (x peer) retain(topic, payload string) {
	x.t.Helper()
	require.OK(x.t, x.Publish(x.t.Context(), client.Message{Topic: topic, Payload: []byte(payload), QoS: 1, Retain: true}))
}

func (x peer) next() client.Message {
	x.t.Helper()
	ctx, cancel := context.WithTimeout(x.t.Context(), server.StartTime)
	defer cancel()
	m, err := x.Receive(ctx)
	require.OK(x.t, err)
	return m
}

// gets checks the next message.
func (x peer) gets(topic, payload string) {
	x.t.Helper()
	if m := x.next(); m.Topic != topic || string(m.Payload) != payload {
		x.t.Errorf("got %q on %s, want %q on %s", m.Payload, m.Topic, payload, topic)
	}
}
