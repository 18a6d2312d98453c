package console_test

import (
	"net/http"
	"net/url"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/quota"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

func TestOwnQueuePolicyPage(t *testing.T) {
	f := start(t)
	f.signIn(t)
	org := string(f.first.Org.ID)
	path := "/limits?org=" + org
	choose := func(client, policy string) answer {
		return f.post(t, "/limits/client", url.Values{"org": {org}, "kind": {"application"}, "client": {client}, "policy": {policy}})
	}
	choose("nobody", "refuse").says(t, "not found")
	choose(f.first.Application.Key, "refuse")
	f.events.Add(quota.Event{Org: org, Principal: "device:x", Limit: quota.ClientQueue, FullOwner: "user:o:ann", FullClient: "<phone>"})
	a := f.do(t, "GET", path).is(t, http.StatusOK).says(t, "<code>"+f.first.Application.Key+"</code>")
	a.says(t, "refused by the full queue of user:o:ann").says(t, "&lt;phone&gt;")
	checkPage(t, path, a.body)
	choose(f.first.Application.Key, "inherit")
	f.do(t, "GET", path).says(t, "None. All follow")
}

type deafSink struct{ *engine.Signals }

func (deafSink) Deliver(*engine.Message, engine.Delivery) {}

func TestOfflineSessionsPage(t *testing.T) {
	f := start(t)
	f.signIn(t)
	org := string(f.first.Org.ID)
	id := engine.SessionID{Owner: auth.Principal{Org: f.first.Org.ID, Kind: auth.User, ID: "ann"}, Client: "<phone>"}
	claimed, err := f.engine.Claim(t.Context(), engine.Claim{ID: id, Expiry: time.Hour, Sink: deafSink{engine.NewSignals()}})
	require.OK(t, err)
	require.OK(t, claimed.Session.Close(t.Context(), engine.Close{Expiry: time.Hour}))

	path := "/clients/offline?org=" + org
	f.do(t, "GET", "/clients?org="+org).says(t, path)
	f.do(t, "GET", path+"&for=7d&user=").is(t, http.StatusOK).says(t, "No session matches")
	f.do(t, "GET", path+"&for=soon&user=ann").says(t, "not a period")
	f.post(t, "/clients/offline", url.Values{"org": {org}, "for": {""}, "user": {""}}).says(t, "or name their user")
	a := f.do(t, "GET", path+"&for=&user=ann").is(t, http.StatusOK).says(t, "Sessions that match: 1.").says(t, "&lt;phone&gt;")
	checkPage(t, path, a.body)
	f.post(t, "/clients/offline", url.Values{"org": {org}, "for": {""}, "user": {"ann"}})
	f.do(t, "GET", path+"&for=&user=ann").says(t, "No session matches")
}
