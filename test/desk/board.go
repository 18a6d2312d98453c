package desk

import (
	"bufio"
	"crypto/tls"
	"encoding/json"
	"io"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"time"
)

// A Board is the stream of updates that an open dashboard gets.
type Board struct {
	t     testing.TB
	body  io.Closer
	lines *bufio.Scanner
}

// FollowLink opens the stream of a dashboard's link at an address as HOST:PORT, and waits for its first board.
func FollowLink(t testing.TB, address string, config *tls.Config, link string) *Board {
	t.Helper()
	_, path, _ := strings.Cut(link, "/shared/")
	r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "https://"+address+"/shared/"+path+"?part=panels&live", nil)
	if err != nil {
		t.Fatal(err)
	}
	response, err := (&http.Transport{TLSClientConfig: config, DisableKeepAlives: true}).RoundTrip(r) //nolint:bodyclose // closed with the test
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = response.Body.Close() })
	b := &Board{t: t, body: response.Body, lines: bufio.NewScanner(response.Body)}
	b.Awaits("^event: board")
	return b
}

// Awaits reads until a line matches. It gives up sooner than the server reads an unchanged board again.
func (b *Board) Awaits(pattern string) {
	b.t.Helper()
	began, want := time.Now(), regexp.MustCompile(pattern)
	defer time.AfterFunc(Patience, func() { _ = b.body.Close() }).Stop()
	for b.lines.Scan() {
		if want.Match(b.lines.Bytes()) {
			b.t.Logf("%s after %v", pattern, time.Since(began))
			return
		}
	}
	b.t.Fatalf("the dashboard does not get %q: %v", pattern, b.lines.Err())
}

// ShareTable makes a dashboard with the alarms and a table of the channel celsius. call takes paths within an organisation.
func ShareTable(call func(method, path string, in, out any)) (link string, revoke func()) {
	const definition = `{"name": "Hall", "sharing": {"audience": "org"},
		"panels": [{"kind": "table", "sources": [{"channel": "celsius"}]}, {"kind": "alarms"}]}`
	var made struct{ ID, URL string }
	call(http.MethodPost, "/dashboards", json.RawMessage(definition), &made)
	links := "/dashboards/" + made.ID + "/links"
	call(http.MethodPost, links, struct{}{}, &made)
	return made.URL, func() { call(http.MethodDelete, links+"/"+made.ID, nil, nil) }
}
