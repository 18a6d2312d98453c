package desk

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
)

// A HawkBitDevice speaks hawkBit's Direct Device Integration API.
type HawkBitDevice struct {
	*Desk
	Name, Token string
}

// Base returns the path that the device polls.
func (h HawkBitDevice) Base() string { return "/hawkbit/" + h.Org + "/controller/v1/" + h.Name }

// Calls checks that the answer starts with want, and returns its body.
func (h HawkBitDevice) Calls(want, method, path, body string) string {
	h.T.Helper()
	got := h.Answer(method, path, body, "Authorization", "TargetToken "+h.Token)
	if !strings.HasPrefix(got, want) {
		h.T.Fatalf("%s %s: %.300q, want %q", method, path, got, want)
	}
	return got[len("200 "):]
}

// Links returns the paths of the links in the answer to a GET.
func (h HawkBitDevice) Links(path string) map[string]string {
	h.T.Helper()
	var answer struct {
		Links map[string]struct{ Href string } `json:"_links"`
	}
	h.Must(json.Unmarshal([]byte(h.Calls("200", http.MethodGet, path, "")), &answer))
	paths := map[string]string{}
	for name, link := range answer.Links {
		address, err := url.Parse(link.Href)
		h.Must(err)
		paths[name] = address.Path
	}
	return paths
}

// Poll returns the links that the device is offered.
func (h HawkBitDevice) Poll() map[string]string { return h.Links(h.Base()) }

// Awaits polls until there is a link, and returns its path.
func (h HawkBitDevice) Awaits(link string) (path string) {
	h.T.Helper()
	h.Await("there is a link "+link, func() bool {
		path = h.Poll()[link]
		return path != ""
	})
	return path
}

// Closes reports the end of an action.
func (h HawkBitDevice) Closes(action, finished, detail string) {
	h.T.Helper()
	feedback := fmt.Sprintf(`{"status":{"execution":"closed","result":{"finished":%q},"details":[%q]}}`, finished, detail)
	h.Calls("200", http.MethodPost, action+"/feedback", feedback)
}

// StallsDownloading reads a third of a file through a small window, and then no more.
func (h HawkBitDevice) StallsDownloading(file string, size int64) {
	h.T.Helper()
	dial := func(ctx context.Context, network, address string) (net.Conn, error) {
		c, err := new(net.Dialer).DialContext(ctx, network, address)
		if err != nil {
			return nil, err
		}
		h.T.Cleanup(func() { c.Close() })
		trust := h.Server.TLS()
		trust.ServerName = "localhost"
		return tls.Client(c, trust), c.(*net.TCPConn).SetReadBuffer(16 << 10)
	}
	r, err := http.NewRequestWithContext(h.T.Context(), http.MethodGet, fmt.Sprint("https://localhost:", h.Server.HTTPSPort, file), nil)
	h.Must(err)
	r.Header.Set("Authorization", "TargetToken "+h.Token)
	answer, err := (&http.Transport{DialTLSContext: dial}).RoundTrip(r) //nolint:bodyclose // it stays open until the test ends
	h.Must(err)
	_, err = io.CopyN(io.Discard, answer.Body, size/3)
	h.Must(err)
}
