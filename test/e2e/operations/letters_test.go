package operations

import (
	"net/http"
	"net/url"
	"path/filepath"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/test/framework/mailbox"
	"github.com/keepmq/keepmq/test/framework/server"
)

// Somebody is told of an alert, and their mail program ends that with one click, as
// RFC 8058 has it: a POST from anywhere, with no session.
func TestUnsubscribe(t *testing.T) {
	t.Parallel()
	m := mailbox.New(t, mailbox.Options{})
	s := server.Start(t, filepath.Join(t.TempDir(), "data"), "--config", m.Config(t))
	api := s.SignIn()
	const email = "ann@example.com"
	api.Call(http.MethodPatch, "/me", map[string]string{"email": email}, nil)
	api.Call(http.MethodPost, "/me/email", map[string]string{"code": m.Next(t, email, 0).Code()}, nil)
	api.Call(http.MethodPut, "/me/alerts/"+s.Org, map[string]string{"severity": "high", "often": "now"}, nil)
	api.Call(http.MethodPost, "/orgs/"+s.Org+"/locks", map[string]string{"kind": "principal", "target": "application:" + s.Application.Key, "reason": "leaked"}, nil)
	client := &http.Client{Transport: &http.Transport{TLSClientConfig: s.TLS()}}
	t.Cleanup(client.CloseIdleConnections)
	refused, err := http.NewRequest(http.MethodGet, strings.TrimSuffix(s.ConsoleURL, "/")+"/api/v1/orgs", nil)
	must(t, err)
	refused.SetBasicAuth(s.Application.Key, s.Application.Token)
	res, err := client.Do(refused)
	must(t, err)
	res.Body.Close()

	l := m.Next(t, email, 1)
	link := strings.Trim(l.Header.Get("List-Unsubscribe"), "<>")
	if !strings.HasPrefix(l.Subject, "KeepMQ alert: ") || l.Header.Get("List-Unsubscribe-Post") != "List-Unsubscribe=One-Click" || !strings.HasPrefix(link, s.ConsoleURL) {
		t.Fatalf("%s: %v", l.Subject, l.Header)
	}
	often := func() string {
		t.Helper()
		var all struct{ Items []struct{ Often string } }
		api.Call(http.MethodGet, "/me/alerts", nil, &all)
		if len(all.Items) != 1 {
			t.Fatalf("%+v", all)
		}
		return all.Items[0].Often
	}
	for _, to := range []struct {
		link   string
		status int
		often  string
	}{{link + "x", http.StatusUnprocessableEntity, "now"}, {link, http.StatusOK, "never"}, {link, http.StatusOK, "never"}} {
		res, err := client.PostForm(to.link, url.Values{"List-Unsubscribe": {"One-Click"}})
		must(t, err)
		res.Body.Close()
		if got := often(); res.StatusCode != to.status || got != to.often {
			t.Errorf("%s: %s, and told %s", to.link, res.Status, got)
		}
	}
}
