package clients

import (
	"fmt"
	"net/http"
	"path/filepath"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
)

// A copy of a certificate from an organisation's own CA raises an alert, and can be revoked.
func TestCloneOfOwnCertificate(t *testing.T) {
	t.Parallel()
	need(t, "openssl")
	s, files := start(t), maker{dir: t.TempDir()}
	o, keepmq := s.org(t, "plain"), s.command(t)
	authority := files.sh(t, oldCertificates+`(key ca; openssl req -x509 -key ca.key -subj /CN=Factory -days 2 -out ca.crt
		sign meter /CN=meter ca; sign backend /CN=backend ca) >/dev/null 2>&1; cat ca.crt`)
	var created struct{ ID string }
	o.call(t, http.MethodPost, o.path("/authorities"), map[string]any{"certificate": authority, "identity": "common-name"}, &created)
	keepmq("authority", "vouch", created.ID, "--org", o.id)
	keepmq("user", "create", "backend", "--client", "backend-1", "--client", "backend-2", "--org", o.id)
	o.user(t, "meter")
	var last *process
	for _, id := range []string{"backend-1", "backend-2", "meter-1", "meter-2"} {
		file := filepath.Join(files.dir, id[:len(id)-2])
		last = s.sub(t, account{Client: id, User: "old", Password: "old"},
			"--cert", file+".crt", "--key", file+".key", "-k", "5", "-t", "a", "-V", "mqttv311")
	}
	var alerts struct {
		Items []struct{ Rule, Subject string }
	}
	require.Eventually(t, time.Minute, "there is an alert", func() bool {
		o.call(t, http.MethodGet, o.path("/alerts"), nil, &alerts)
		return len(alerts.Items) > 0
	})
	same(t, "alerts", fmt.Sprint(alerts.Items), "[{certificate.shared user:meter}]")

	file := filepath.Join(files.dir, "meter.crt")
	contains(t, keepmq("cert", "revoke", "--file", file, "--reason", "key-compromise", "--yes", "--org", o.id), "Revoked:     1")
	last.exit()
	contains(t, keepmq("cert", "revoked", "--org", o.id), "key-compromise")
}
