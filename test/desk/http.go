package desk

import (
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"time"

	keepmq "github.com/keepmq/keepmq/client"
)

// Request asks the HTTPS port. A path without a leading slash is below /ota/ORG.
func (d *Desk) Request(method, path, body string, header ...string) *http.Response {
	d.T.Helper()
	if path[0] != '/' {
		path = "/ota/" + d.Org + "/" + path
	}
	req, err := http.NewRequest(method, fmt.Sprint("https://localhost:", d.Server.HTTPSPort, path), strings.NewReader(body))
	d.Must(err)
	for i := 0; i < len(header); i += 2 {
		req.Header.Set(header[i], header[i+1])
	}
	transport := &http.Transport{TLSClientConfig: d.Server.TLS(), DisableKeepAlives: true, ExpectContinueTimeout: time.Minute}
	res, err := transport.RoundTrip(req)
	d.Must(err)
	return res
}

// Answer returns "STATUS BODY", or "cut" for a body that broke off.
func (d *Desk) Answer(method, path, body string, header ...string) string {
	d.T.Helper()
	res := d.Request(method, path, body, header...)
	defer res.Body.Close()
	text, err := io.ReadAll(res.Body)
	if err != nil {
		return "cut"
	}
	return fmt.Sprintf("%d %s", res.StatusCode, text)
}

// Get fails unless the answer is want, or starts with a match of it.
func (d *Desk) Get(want, path string, header ...string) {
	d.T.Helper()
	got := d.Answer(http.MethodGet, path, "", header...)
	if got == want {
		return
	}
	if matches, _ := regexp.MatchString("^"+want, got); !matches {
		d.T.Fatalf("GET %s: %.300q, want %.100q", path, got, want)
	}
}

// ClientOf returns a client of the running server, with an API key.
func (d *Desk) ClientOf(app keepmq.AppWithToken) *keepmq.Client {
	transport := &http.Transport{TLSClientConfig: d.Server.TLS(), DisableKeepAlives: true}
	return &keepmq.Client{
		Server: fmt.Sprint("https://localhost:", d.Server.HTTPSPort),
		Key:    app.Key,
		Token:  app.Token,
		HTTP:   &http.Client{Transport: transport},
	}
}

// Refuses checks the status and the reason of a refusal.
func (d *Desk) Refuses(err error, status int, reason string) {
	d.T.Helper()
	var refusal *keepmq.Error
	if !errors.As(err, &refusal) || refusal.Status != status || !strings.Contains(refusal.Detail, reason) {
		d.T.Fatalf("%v, want status %d and %q", err, status, reason)
	}
}

// Watson calls Watson's API with a key, and returns the answer.
func (d *Desk) Watson(key, token, method, path, body string) (answer struct{ ID string }) {
	d.T.Helper()
	transport := &http.Transport{TLSClientConfig: d.TLS.Clone()}
	defer transport.CloseIdleConnections()
	address := fmt.Sprint("https://localhost:", d.Server.HTTPSPort, "/api/v0002", path)
	r, err := http.NewRequestWithContext(d.T.Context(), method, address, strings.NewReader(body))
	d.Must(err)
	r.SetBasicAuth(key, token)
	r.Header.Set("Content-Type", "application/json")
	res, err := transport.RoundTrip(r)
	d.Must(err)
	defer res.Body.Close()
	text, err := io.ReadAll(res.Body)
	d.Must(err)
	if res.StatusCode/100 != 2 {
		d.T.Fatalf("%s %s: %s %s", method, path, res.Status, text)
	}
	d.Must(json.Unmarshal(text, &answer))
	return answer
}

// CertificateOf returns the certificate of a test server, in PEM.
func CertificateOf(s *httptest.Server) string {
	return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: s.Certificate().Raw}))
}
