package cluster

import (
	"errors"
	"fmt"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/notify/chat/chattest"
	"github.com/keepmq/keepmq/test/framework/fixture"
)

// A silence keeps counting when another node takes control, and raises one alarm.
func TestSilenceAcrossAChangeOfLeader(t *testing.T) {
	t.Parallel()
	const silent, before = 20 * time.Second, 14 * time.Second
	s := newCluster(t, options{})
	control := s.leader(0)
	other := s.except(control)[0]
	const org = "/orgs/alarms"
	control.call("POST", "/orgs", object{"id": "alarms", "profile": "plain"}, nil)
	control.call("PATCH", org+"/recording", object{"enabled": true}, nil)
	control.call("POST", org+"/alarm-rules", object{"name": "Silent", "channel": "bar", "silent_seconds": silent.Seconds()}, nil)
	require.OK(t, control.client(control.newUser("alarms").as("pump")).publish("pump", `{"bar":2}`, false))
	sent := time.Now()

	time.Sleep(before) // the silence itself
	control.kill()
	var alarms struct{ Items []struct{ Raised time.Time } }
	var back time.Time
	require.Eventually(t, 2*timeout, "an alarm is raised", func() bool {
		if other.do(s.token, "GET", org+"/alarms?all=true", nil, &alarms) == nil && back.IsZero() {
			back = time.Now()
		}
		return len(alarms.Items) > 0
	})
	raised := alarms.Items[0].Raised
	t.Logf("control was back after %v, and the alarm came after %v", back.Sub(sent), raised.Sub(sent))
	if len(alarms.Items) != 1 || raised.Sub(sent) < silent || raised.Sub(back) > silent-2*time.Second {
		t.Errorf("%d alarms, the first %v after the reading and %v after control was back", len(alarms.Items), raised.Sub(sent), raised.Sub(back))
	}
	control.start()
	s.healthy()
	s.finish()
}

func TestEscalationAcrossAChangeOfLeader(t *testing.T) {
	t.Parallel()
	var telegram chattest.Telegram
	service := httptest.NewTLSServer(&telegram)
	t.Cleanup(service.Close)
	ca := filepath.Join(t.TempDir(), "ca.pem")
	require.OK(t, os.WriteFile(ca, []byte(fixture.CertificateOf(service)), 0o600))
	s := newIdleCluster(t, options{config: fmt.Sprintf("alerts: {webhook_allow: [127.0.0.1/32], webhook_ca: %q}", ca)})
	control := s.leader(0)
	other := s.except(control)[0]
	const org = "/orgs/alarms"
	other.call("POST", "/orgs", object{"id": "alarms", "profile": "plain"}, nil)
	other.call("PATCH", org+"/recording", object{"enabled": true}, nil)
	for name, chat := range map[string]string{"cook": "1", "chef": "2", "manager": "3"} {
		contact := object{"name": name, "format": "telegram", "address": chat, "url": service.URL, "token": chattest.TelegramToken}
		other.call("POST", org+"/contacts", contact, nil)
	}
	other.keepmq("alarm", "rule", "create", "High", "--org", "alarms", "--channel", "bar", "--above", "1",
		"--notify", "cook", "--escalate", "8s:chef", "--escalate", "12s:manager")
	delivered := func(contact string) {
		require.EventuallyOK(t, timeout, contact+" has one delivery", func() error {
			var list struct{ Items []struct{ State string } }
			err := other.do(s.token, "GET", org+"/contacts/"+contact+"/deliveries", nil, &list)
			return errors.Join(err, matches(`^\[{delivered}\]$`, fmt.Sprint(list.Items)))
		})
	}
	require.OK(t, other.client(other.newUser("alarms").as("pump")).publish("pump", `{"bar":2}`, false))
	delivered("cook")

	control.kill()
	delivered("manager") // the last step, by which a repetition of the others would be queued
	delivered("chef")
	delivered("cook")
	if sent := telegram.Messages(); len(sent) != 3 {
		t.Errorf("want one message for each contact: %+v", sent)
	}
}
