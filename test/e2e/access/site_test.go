package access

import (
	"encoding/pem"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/iam/profile"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/test/framework/mailbox"
	"github.com/keepmq/keepmq/test/framework/server"
)

// timeout bounds the wait for anything that must happen.
const timeout = time.Minute

// An object is a JSON object in a request.
type object = map[string]any

// A site is the running program with one organisation under test, a mail server and a
// receiver of webhooks.
type site struct {
	*server.Server
	t     *testing.T
	http  *http.Client
	mail  *mailbox.Server
	hooks *receiver

	operator     *account
	operatorKeys []string // the API keys that it made

	org, profile string
	receive      []rbac.Permission // what it takes to receive a reading
	markers      []marker
	hall, yard   source

	alarm, otherAlarm string   // IDs of the alarms of the hall and of the yard
	alerts            []string // IDs
}

// A source is a device or, on free topics, an MQTT user with its topic.
type source struct {
	name   string // in the history
	topic  string // of its events
	alarms string // the topic of its alarms
	login  login
}

// newSite starts a site. settings are further lines of its configuration file.
func newSite(t *testing.T, profileName string, settings ...string) *site {
	s := &site{t: t, profile: profileName, mail: mailbox.New(t, mailbox.Options{}), hooks: newReceiver(t)}
	s.Server = server.Start(t, filepath.Join(t.TempDir(), "data"), "--config", s.writeConfig(settings))
	s.http = &http.Client{
		Transport:     &http.Transport{TLSClientConfig: s.TLS(), MaxIdleConnsPerHost: 4},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	t.Cleanup(s.http.CloseIdleConnections)
	s.operator = s.newOperator()

	s.receive = needs(rbac.EventReceive)
	if profileName != profile.IoT2 {
		s.receive = needs(rbac.EventReceive, rbac.CommandReceive)
	}
	s.markers = markersOf(s)
	s.org = s.createOrg()
	s.operator.call(http.MethodPatch, s.path("/limits"), object{"org.request_rate": 1_000_000}, nil)
	s.operator.call(http.MethodPatch, s.path("/recording"), object{"enabled": true}, nil)
	s.operator.call(http.MethodPost, s.path("/groups"), object{"id": "hall"}, nil)
	if profileName == profile.IoT2 {
		s.operator.call(http.MethodPost, s.path("/types"), object{"id": "pump"}, nil)
		s.operator.call(http.MethodPost, s.path("/groups"), object{"id": "yard"}, nil)
		s.hall = s.createDevice("halldevice", "hall", hallMetadata)
		s.yard = s.createDevice(yardDevice, "yard", yardMetadata)
	} else {
		s.hall = s.createUser(userName, "site/hall")
		s.yard = s.createUser("yarduser", "site/yard")
	}
	return s
}

func (s *site) writeConfig(settings []string) string {
	dir := s.t.TempDir()
	ca, config := filepath.Join(dir, "webhooks.pem"), filepath.Join(dir, "keepmq.yaml")
	require.OK(s.t, os.WriteFile(ca, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: s.hooks.Certificate().Raw}), 0o600))
	const text = `alerts:
  recipients: [%s]
  webhook_allow: [127.0.0.1/32]
  webhook_ca: %s
  mail: {server: %q, from: keepmq@example.org, ca: %s}
%s
`
	require.OK(s.t, os.WriteFile(config, fmt.Appendf(nil, text, operatorAddress, ca, s.mail.Addr, s.mail.CA(s.t), strings.Join(settings, "\n")), 0o600))
	return config
}

// toOwnReceiver are the settings that let routes and bridges connect to the site's receiver.
var toOwnReceiver = []string{"routes: {allow: [127.0.0.1/32]}", "bridges: {allow: [127.0.0.1/32]}"}

// operatorAddress gets the alerts of all organisations.
const operatorAddress = "operator@example.com"

// path returns the address of a route of the organisation.
func (s *site) path(rest string) string { return "/api/v1/orgs/" + s.org + rest }

func (s *site) createOrg() string {
	var made struct{ ID string }
	s.operator.call(http.MethodPost, "/api/v1/orgs", object{"name": "Works", "profile": s.profile}, &made)
	s.operator.call(http.MethodPost, "/api/v1/orgs/"+made.ID+"/limits/preset", object{"name": "installation"}, nil)
	return made.ID
}

func (s *site) createDevice(id, group, metadata string) source {
	var made struct{ Token string }
	s.operator.call(http.MethodPost, s.path("/devices"), object{"type": "pump", "id": id, "metadata": object{"note": metadata}}, &made)
	s.operator.call(http.MethodPatch, s.path("/groups/"+group+"/devices"), object{"add": []object{{"type": "pump", "id": id}}}, nil)
	s.addSecret("a device's token", made.Token)
	return source{"pump:" + id, "iot-2/evt/status/fmt/json", "iot-2/type/pump/id/" + id + "/alarm",
		login{"d:" + s.org + ":pump:" + id, "use-token-auth", made.Token}}
}

func (s *site) createUser(name, topic string) source {
	var made struct{ Username, Password string }
	s.operator.call(http.MethodPost, s.path("/users"), object{"name": name}, &made)
	s.addSecret("a user's password", made.Password)
	return source{topic, topic, topic + "/alarm", login{"sensor", made.Username, made.Password}}
}

// addSecret adds a marker that nobody may see again.
func (s *site) addSecret(kind, secret string) {
	s.markers = append(s.markers, marker{kind: kind, text: secret})
}

// covers reports whether rights include all of ps for the hall's source.
func (s *site) covers(rights rbac.Held, ps ...rbac.Permission) bool {
	return marker{needs: ps, wholeOrg: s.profile != profile.IoT2}.allows(rights)
}

// A receiver takes the deliveries of webhooks, and keeps their bodies by path.
type receiver struct {
	*httptest.Server

	mu     sync.Mutex // guards bodies
	bodies map[string][]string
}

func newReceiver(t *testing.T) *receiver {
	r := &receiver{bodies: map[string][]string{}}
	r.Server = httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		body, err := io.ReadAll(req.Body)
		if err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		r.mu.Lock()
		defer r.mu.Unlock()
		r.bodies[req.URL.Path] = append(r.bodies[req.URL.Path], string(body))
	}))
	t.Cleanup(r.Close)
	return r
}

// received returns everything that has arrived at a path.
func (r *receiver) received(path string) string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return strings.Join(r.bodies[path], "\n")
}
