package forwarding

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/safehttp"
	"github.com/keepmq/keepmq/internal/base/sleep"
	"github.com/keepmq/keepmq/internal/base/testtier"
	"github.com/keepmq/keepmq/internal/base/testtool"
	"github.com/keepmq/keepmq/internal/integration/route/destination"
	"github.com/keepmq/keepmq/internal/integration/route/httpsend"
)

// couchDB starts a CouchDB on loopback, behind a proxy that adds TLS.
func couchDB(t *testing.T) *httptest.Server {
	t.Helper()
	home, err := filepath.Abs("../../../bin/test/couchdb/lib/couchdb")
	must(t, err)
	dir := t.TempDir()
	free := httptest.NewServer(nil) // for its port
	free.Close()
	at, err := url.Parse(free.URL)
	must(t, err)
	must(t, os.WriteFile(dir+"/vm.args", []byte("+Bd -noinput +S 1 +sbwt none +sbwtdio none +sbwtdcpu none\n"), 0o600))
	must(t, os.WriteFile(dir+"/local.ini", fmt.Appendf(nil, `[couchdb]
database_dir = %[1]s
view_index_dir = %[1]s
max_document_size = 2000
[smoosh]
state_dir = %[1]s
[cluster]
n = 1
q = 1
[chttpd]
bind_address = 127.0.0.1
port = %[2]s
[admins]
u = hidden-1
[log]
level = error
`, dir, at.Port()), 0o600))
	testtool.Need(t, home+"/bin/couchdb")
	c := exec.CommandContext(t.Context(), home+"/bin/couchdb")
	c.Env = append(os.Environ(), "HOME="+dir, "COUCHDB_ARGS_FILE="+dir+"/vm.args", "COUCHDB_INI_FILES="+home+"/etc/default.ini "+dir+"/local.ini")
	c.Stdout, c.WaitDelay = t.Output(), time.Second
	if err := c.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Wait() })
	for end := time.Now().Add(time.Minute); ; time.Sleep(50 * time.Millisecond) {
		res, err := http.Get(at.String() + "/_up")
		if err == nil {
			res.Body.Close()
			break
		}
		if time.Now().After(end) {
			t.Fatal(err)
		}
	}
	proxy := httptest.NewTLSServer(httputil.NewSingleHostReverseProxy(at))
	t.Cleanup(proxy.Close)
	return proxy
}

// carry runs one batch of events through a connector, and pauses after errors as a route's worker does.
func carry(t *testing.T, web *http.Client, kind, url, prefix string, payloads ...string) State {
	sender := &httpsend.Sender{Web: safehttp.New(web), Plan: planOf(&Connector{Kind: kind, org: "ours00",
		remote:       Remote{Credentials: Credentials{URL: url, Username: "u", Password: "hidden-1"}},
		Destinations: []Destination{{Name: "d", Bucket: "MONTH"}}, Rules: []Rule{{Enabled: true, Destination: "d", Type: "*", Event: "*"}}})}
	var state State
	batch := destination.Batch{Reject: func(_ context.Context, all []destination.Rejection) error {
		state.Lost, state.Loss = uint64(len(all)), all[0].Reason
		return nil
	}}
	for i, p := range payloads {
		m := destination.Message{ID: fmt.Sprint(prefix, i), Topic: "iot-2/type/t/id/d/evt/e/fmt/json", Payload: []byte(p), Time: time.Unix(0, 0)}
		batch.Messages = append(batch.Messages, m)
	}
	backoff := sleep.Backoff{Min: time.Second, Max: time.Minute}
	for range 10 {
		delay, failed := errors.AsType[*destination.Delay](sender.Write(t.Context(), batch))
		if !failed {
			return state
		}
		if delay.Progress {
			backoff.Reset()
		}
		sleep.For(t.Context(), max(backoff.Next(), delay.After))
	}
	t.Fatal("the batch is not taken")
	return state
}

func TestCouchDB(t *testing.T) {
	testtier.Mark(t, testtier.Slow)
	db := couchDB(t)
	call := func(method, path, body string) []byte {
		a, err := safehttp.New(db.Client()).Send(t.Context(), safehttp.Request{Method: method, URL: db.URL + "/iotp_ours00_d_1970-01" + path,
			Header: http.Header{"Authorization": {httpsend.Basic("u", "hidden-1")}}, Body: []byte(body)})
		if err != nil || a.Status/100 != 2 {
			t.Fatalf("%s %s: %s, %v", method, path, a.Body, err)
		}
		return a.Body
	}
	call("PUT", "", "")
	call("PUT", "/_design/check", `{"validate_doc_update":"function(d) { if (d.data.bad) throw {forbidden: 'not this one'} }"}`)
	for _, c := range []struct{ prefix, middle, loss string }{
		{"a", `2`, ""},
		{"a", `2`, ""}, // again, as after a crash
		{"b", `{"bad":true}`, `b1: "forbidden: not this one"`},
		{"c", `"` + strings.Repeat("x", 3000) + `"`, "413 to message c1"},
		{"d", `1e999`, "400 to message d1"},
		{"e", `null`, "e1"}, // the validation function throws a TypeError
	} {
		s := carry(t, db.Client(), Cloudant, db.URL, c.prefix, `1`, c.middle, `3`)
		if s.Lost != uint64(min(len(c.loss), 1)) || !strings.Contains(s.Loss, c.loss) {
			t.Errorf("%s: %+v, want the loss %q", c.prefix, s, c.loss)
		}
	}
	var stored struct{ Rows []struct{ ID string } }
	must(t, json.Unmarshal(call("GET", "/_all_docs", ""), &stored))
	if got := fmt.Sprint(stored.Rows); got != "[{_design/check} {a0} {a1} {a2} {b0} {b2} {c0} {c2} {d0} {d2} {e0} {e2}]" {
		t.Errorf("stored: %s", got)
	}
}
