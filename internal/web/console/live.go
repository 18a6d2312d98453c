package console

import (
	"crypto/rand"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/records"
)

// A livePage shows messages as they come. Its script is an MQTT client, which connects
// as the person who looks.
type livePage struct {
	frame
	Filter    string // to begin with
	Topic     string // to publish on, as an example
	Publishes bool
}

func (s *server) live(w http.ResponseWriter, r *http.Request, actor iam.Actor, f frame) (err error) {
	p := livePage{frame: f}
	if !p.May("event:receive") && !p.May("command:receive") && !p.May("monitor:receive") {
		return errs.E(errs.Denied, "You need a role that may receive messages.")
	}
	p.Filter = usualFilter(p.Org)
	p.Publishes = p.May("event:publish") || p.May("command:publish")
	p.Topic = "test/hello"
	if !p.Org.OwnTopics {
		p.Topic = "iot-2/type/TYPE/id/DEVICE/cmd/hello/fmt/json"
	}
	return s.render(w, r, http.StatusOK, "live.html", p)
}

// liveSocket is where the script of the live page speaks MQTT: at the console's own
// address, which the browser trusts already.
func (s *server) liveSocket(w http.ResponseWriter, r *http.Request, _ iam.Actor) error {
	if s.mqtt == nil || !strings.EqualFold(r.Header.Get("Upgrade"), "websocket") {
		return s.notFound(w, r)
	}
	s.mqtt(w, r)
	return nil
}

// livePass gives the script of the live page what it connects with, once. The browser
// keeps the session from scripts, and so it has nothing of its own.
func (s *server) livePass(w http.ResponseWriter, r *http.Request, actor iam.Actor, org records.Org) error {
	pass, err := s.registry.Verifier.LivePass(r.Context(), actor, org.ID)
	if err != nil {
		return err
	}
	b, err := json.Marshal(map[string]string{"client": "a:" + string(org.ID) + ":live-" + strings.ToLower(rand.Text()[:16]), "username": "use-access-token", "password": pass.Reveal()})
	if err != nil {
		return fmt.Errorf("encode pass: %w", err)
	}
	w.Header().Set("Content-Type", "application/json")
	_, _ = w.Write(b) // nobody is told if the browser is gone
	return nil
}
