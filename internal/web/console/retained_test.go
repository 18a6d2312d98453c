package console_test

import (
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// plainOrg signs in, and returns a new organisation with free topics.
func (f *fixture) plainOrg(t *testing.T) auth.OrgID {
	f.signIn(t)
	o, err := f.registry.Orgs.CreateOrg(t.Context(), f.admin, records.Org{Name: "Plant", Profile: records.ProfilePlain})
	require.OK(t, err)
	return o.ID
}

// showsAsText checks that a page says a text, and that no markup of a client's has got into it.
func (f *fixture) showsAsText(t *testing.T, path, text string) {
	t.Helper()
	a := f.do(t, "GET", path).is(t, http.StatusOK).says(t, text)
	checkPage(t, path, a.body)
	if strings.Contains(a.body, "<marquee>") {
		t.Errorf("%s has a client's markup", path)
	}
}

func TestRetainedPages(t *testing.T) {
	f := start(t)
	org := f.plainOrg(t)
	for text, payload := range map[string]string{"a/<marquee>": "<marquee>hello", "a/binary": "\x00\xff", "b": "1"} {
		name, err := topic.ParseName(text)
		require.OK(t, err)
		done := make(chan error, 1)
		f.engine.Publish(t.Context(), &engine.Message{Org: org, Topic: name, Payload: []byte(payload), QoS: 1, Retain: true}, func(err error) { done <- err })
		require.OK(t, <-done)
	}
	in := "?org=" + string(org)
	f.showsAsText(t, "/retained"+in, "a/&lt;marquee&gt;")
	f.showsAsText(t, "/retained/message"+in+"&topic=a/%3Cmarquee%3E", "&lt;marquee&gt;hello")
	f.showsAsText(t, "/retained/message"+in+"&topic=a/binary", "00 ff")
	f.showsAsText(t, "/retained"+in+"&filter=a/%23&ask=delete", "Matching messages: 2.")
	f.do(t, "GET", "/retained"+in+"&filter=%23/a").is(t, http.StatusUnprocessableEntity).says(t, "site/#")
	f.post(t, "/retained", url.Values{"org": {string(org)}}).is(t, http.StatusUnprocessableEntity)
	f.post(t, "/retained", url.Values{"org": {string(org)}, "filter": {"a/#"}}).is(t, http.StatusOK).says(t, "deleted: 2").says(t, ">b</a>")
	f.do(t, "GET", "/retained/message"+in+"&topic=a/binary").is(t, http.StatusNotFound)
	f.showsAsText(t, "/stats"+in, `retained messages/count</code></th><td data-label="Value">1<`)
}

func TestClientsPage(t *testing.T) {
	f := start(t)
	org := f.plainOrg(t)
	id := engine.SessionID{Owner: auth.Principal{Org: org, Kind: auth.User, ID: "ann"}, Client: "<marquee>"}
	claimed, err := f.engine.Claim(t.Context(), engine.Claim{ID: id, Expiry: engine.Forever, Sink: idleSink{}})
	require.OK(t, err)
	require.OK(t, claimed.Session.Close(t.Context(), engine.Close{Expiry: engine.Forever}))

	path := "/clients?org=" + string(org)
	f.showsAsText(t, path, "No client matches")
	f.showsAsText(t, path+"&show=all", "&lt;marquee&gt;")
	_, rest, _ := strings.Cut(f.do(t, "GET", path+"&show=all").body, `name="id" value="`)
	session, _, _ := strings.Cut(rest, `"`)
	one := "/clients/one?org=" + string(org)
	f.showsAsText(t, one+"&id="+session, "&lt;marquee&gt;")
	f.showsAsText(t, one+"&principal="+id.Owner.String(), "It subscribes to nothing")
	f.showsAsText(t, one+"&client=gone", "No session")
	f.do(t, "GET", "/clients/receivers?topic=%23&org="+string(org)).is(t, http.StatusUnprocessableEntity).says(t, "without wildcards")
	f.post(t, "/clients", url.Values{"org": {string(org)}, "id": {session}}).is(t, http.StatusUnprocessableEntity).says(t, "is offline")
	f.showsAsText(t, path+"&show=all", `<input type="hidden" name="show" value="all">`)
	dropped := f.post(t, "/clients", url.Values{"org": {string(org)}, "id": {session}, "do": {"drop"}, "show": {"all"}}).is(t, http.StatusSeeOther)
	if back := dropped.header.Get("Location"); !strings.Contains(back, "show=all") {
		t.Errorf("the list loses its filter: %s", back)
	}
	f.showsAsText(t, path+"&show=all", "No client matches")
}

type idleSink struct{}

func (idleSink) Deliver(*engine.Message, engine.Delivery) {}
func (idleSink) Wake()                                    {}
func (idleSink) Lost(error)                               {}
