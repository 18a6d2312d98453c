package broker

import (
	"context"
	"errors"
	"strings"
	"sync"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/mqtt"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/eventschema"
	"github.com/keepmq/keepmq/internal/mqtt/mapping"
	"github.com/keepmq/keepmq/internal/mqtt/refusal"
)

const (
	refusingTopic  = "iot-2/type/t/id/d/evt/e/fmt/json"
	reportingTopic = "iot-2/type/lenient/id/d/evt/e/fmt/json"
	needsN         = `{"required": ["n"]}`
)

var testSchemas = eventschema.NewSpec(map[string]eventschema.Definition{"t": {Text: needsN, Refuse: true}, "lenient": {Text: needsN}}, mapping.Watson)

// schemaStore is a SchemaSource that counts how often it is asked.
type schemaStore struct {
	mu    sync.Mutex // guards the fields below
	asked int
	err   error
}

func (s *schemaStore) EventSchemas(context.Context, auth.OrgID) (eventschema.Spec, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.asked++
	return testSchemas, s.err
}

// fail sets the error from now on, and returns how often the store was asked.
func (s *schemaStore) fail(err error) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.err = err
	return s.asked
}

func startWithSchemas(t *testing.T) (*world, *schemaStore) {
	store := &schemaStore{}
	w := start(t, func(c *Config) { c.Schemas, c.Refusals = store, refusal.NewLog(nil) })
	w.dir.add(testOrg, "checked", func(s *auth.Spec) { s.Schemas = testSchemas.Digest })
	return w, store
}

func asChecked(p *mqtt.Connect) { as(p, testOrg, "checked") }

func TestInvalidEvents(t *testing.T) {
	both(t, func(t *testing.T, v mqtt.Version) {
		w, store := startWithSchemas(t)
		sub := w.connect(v, "sub", nil)
		sub.sub("#", 0)
		w.connect(v, "unchecked", nil).publish(refusingTopic, "its grant names no schemas")
		sub.receive(refusingTopic, "its grant names no schemas")
		if store.fail(nil) != 0 {
			t.Error("schemas were fetched for a client that has none")
		}

		c := w.connect(v, "pub", asChecked)
		for qos := range byte(3) {
			c.send(pub(refusingTopic, `{"private": 1}`, qos, uint16(qos)))
			if v < mqtt.V5 && qos > 0 {
				c.closed() // an acknowledgement would say that it is kept
				c = w.connect(v, "pub", asChecked)
			} else if qos > 0 {
				c.expectAck(replyTo[qos], uint16(qos), mqtt.PayloadFormatInvalid)
			}
			c.ping()
		}
		for name, payload := range map[string]string{refusingTopic: `{"n": 1}`, reportingTopic: "{}", "iot-2/type/t/id/d/cmd/e/fmt/json": "{}"} {
			c.publish(name, payload)
			sub.receive(name, payload)
		}
		deletion := pub(refusingTopic, "", 1, 9)
		deletion.Retain = true
		c.send(deletion)
		sub.receive(refusingTopic, "")

		if asked, counts := store.fail(nil), w.b.Snapshot().InvalidEvents; asked != 1 || counts != [2]uint64{1, 3} {
			t.Errorf("the schemas were fetched %d times, and the counts are %v", asked, counts)
		}
		list := w.b.cfg.Refusals.List(string(testOrg))
		for _, r := range list {
			reported := r.Topic == reportingTopic
			if r.Accepted != reported || !reported && r.Count != 3 || !strings.HasSuffix(r.Reason, "type "+r.Schema+": it lacks n") {
				t.Errorf("the owner sees %+v", r)
			}
		}
		if len(list) != 2 {
			t.Errorf("the owner sees %+v", list)
		}
	})
}

// In doubt an event is refused, but only until the schemas can be read.
func TestSchemasUnavailable(t *testing.T) {
	w, store := startWithSchemas(t)
	store.fail(errors.New("the database is down"))
	c := w.connect(mqtt.V5, "pub", asChecked)
	c.send(pub(refusingTopic, `{"n": 1}`, 1, 1))
	c.expectAck(mqtt.PUBACK, 1, mqtt.ImplementationSpecificError)
	store.fail(nil)
	c.publish(refusingTopic, `{"n": 1}`)
}

func TestInvalidWill(t *testing.T) {
	w, _ := startWithSchemas(t)
	sub := w.connect(mqtt.V5, "sub", nil)
	sub.sub("#", 0)
	leave := func(payload string) {
		w.connect(mqtt.V5, "pub"+payload, func(p *mqtt.Connect) {
			asChecked(p)
			p.Will = &mqtt.Will{Topic: refusingTopic, Payload: []byte(payload)}
		}).cut()
	}
	leave("{}")
	require.Eventually(t, timeout, "the owner is told", func() bool { return len(w.b.cfg.Refusals.List(string(testOrg))) == 1 })
	leave(`{"n":1}`)
	sub.receive(refusingTopic, `{"n":1}`)
}

func TestInvalidEventOverHTTPS(t *testing.T) {
	w, _ := startWithSchemas(t)
	w.dir.poster()
	w.dir.set(testOrg, "a-abc123-key", func(u *user) { u.spec.Schemas = testSchemas.Digest })
	for path, want := range map[string]string{"events/e": "HTTP/1.1 422 Unprocessable Entity", "commands/e": "HTTP/1.1 200 OK"} {
		c := w.post(path)
		c.raw([]byte("{}"))
		if line := c.status(); line != want {
			t.Errorf("%s: got %q, want %q", path, line, want)
		}
	}
}
