// Package logintest has a login service for tests.
package logintest

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/keepmq/keepmq/internal/iam/loginservice"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// Allow is the shortest answer that allows a login.
const Allow = `{"result": "allow"}`

// Password returns the password of a user at every Service.
func Password(user string) string { return user + "-secret" }

// A Service answers in EMQX's format over HTTPS, on a loopback address.
type Service struct {
	*httptest.Server
	Calls atomic.Int64

	answer  atomic.Pointer[string]
	handler atomic.Pointer[http.HandlerFunc]
}

// New starts a Service that allows every user with its Password, until the test ends.
func New(t testing.TB) *Service {
	s := &Service{}
	s.Answer(Allow)
	s.Server = httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		s.Calls.Add(1)
		(*s.handler.Load())(w, r)
	}))
	t.Cleanup(s.Close)
	return s
}

// CA returns the authority of the service's certificate, in PEM.
func (s *Service) CA() string {
	return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: s.Certificate().Raw}))
}

// Answer sets the response body for a correct password, and undoes Handle.
func (s *Service) Answer(body string) {
	s.answer.Store(&body)
	s.Handle(s.Check)
}

// Handle replaces the service's handler.
func (s *Service) Handle(h http.HandlerFunc) { s.handler.Store(&h) }

// Check is the usual handler.
func (s *Service) Check(w http.ResponseWriter, r *http.Request) {
	var login struct{ Username, Password string }
	answer := *s.answer.Load()
	if json.NewDecoder(r.Body).Decode(&login) != nil || login.Password != Password(login.Username) {
		answer = `{"result": "deny"}`
	}
	w.Header().Set("Content-Type", "application/json")
	_, _ = io.WriteString(w, answer) // the caller may have given up
}

// Hold makes the service answer only after release. Each call is first announced on arrived.
func (s *Service) Hold(t testing.TB) (arrived <-chan struct{}, release func()) {
	calls := make(chan struct{}, 10_000)
	held, release := context.WithCancel(t.Context())
	s.Handle(func(w http.ResponseWriter, r *http.Request) {
		if held.Err() == nil {
			calls <- struct{}{}
		}
		<-held.Done()
		s.Check(w, r)
	})
	return calls, release
}

// Config returns the configuration for a registry that runs without a server. It connects to 127.0.0.1 only.
func Config() loginservice.Config {
	dial := func(ctx context.Context, network, address string) (net.Conn, error) {
		if !strings.HasPrefix(address, "127.0.0.1:") {
			return nil, errors.New("tests stay on this machine")
		}
		return new(net.Dialer).DialContext(ctx, network, address)
	}
	return loginservice.Config{
		HTTP: func(roots *x509.CertPool) *http.Client {
			return &http.Client{Transport: &http.Transport{DialContext: dial, TLSClientConfig: &tls.Config{RootCAs: roots}}}
		},
		CheckHost: func(*url.URL) error { return nil },
		Failed:    func(auth.OrgID, string) {},
		Queued:    func(context.Context, auth.Principal, string) (bool, error) { return false, nil },
	}
}
