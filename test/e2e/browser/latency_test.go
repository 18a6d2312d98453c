package browser

import (
	"context"
	"fmt"
	"path/filepath"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/mqtt/client"
	"github.com/keepmq/keepmq/test/framework/server"
)

// TestLatency reports how long a person waits for the console, while devices are quiet and
// while they send a thousand messages a second, which the open page shows. With -v:
// Run it with -v to see the figures.
func TestLatency(t *testing.T) {
	s := server.Start(t, filepath.Join(t.TempDir(), "data"))
	api := s.SignIn()
	for _, state := range []string{"quiet", "busy"} {
		sent := 0
		if state == "busy" {
			var code struct{ Code string }
			api.Call("POST", "/me/sign-in-codes", map[string]string{"purpose": "console"}, &code)
			s.SignInURL = s.ConsoleURL + "sign-in/" + code.Code
			defer load(t, s, &sent)()
		}
		got := run(t, s, "latency.mjs", map[string]any{})
		compare(t, got, map[string]string{"complaints": `[]`})
		if got["pages"] == "" || got["keys"] == "" {
			t.Errorf("%s: nothing was measured", state)
		}
		t.Logf("%s: milliseconds, median and most: a page %s, a key %s", state, got["pages"], got["keys"])
	}
}

// load has an application report a thousand messages of a device a second, until the function that it returns is called.
func load(t *testing.T, s *server.Server, sent *int) (stop func()) {
	t.Helper()
	c, err := client.Dial(t.Context(), client.Config{Address: fmt.Sprintf("localhost:%d", s.MQTTPort), TLS: s.TLS(), ClientID: "a:" + s.Org + ":load",
		Username: s.Application.Key, Password: secret.New(s.Application.Token), CleanStart: true})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() {
		defer close(done)
		tick := time.NewTicker(10 * time.Millisecond)
		defer tick.Stop()
		for {
			select {
			case <-ctx.Done():
				return
			case <-tick.C:
			}
			for range 10 {
				topic := fmt.Sprintf("iot-2/type/%s/id/%s/evt/load/fmt/json", s.Device.Type, s.Device.ID)
				if err := c.Publish(ctx, client.Message{Topic: topic, Payload: fmt.Appendf(nil, `{"n":%d}`, *sent)}); err != nil {
					return
				}
				*sent++
			}
		}
	}()
	return func() {
		cancel()
		<-done
		if err := c.Err(); err != nil || *sent < 1000 {
			t.Errorf("the load ended after %d messages: %v", *sent, err)
		}
		c.Abort()
	}
}
