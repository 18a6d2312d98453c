package servercert

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"

	"golang.org/x/crypto/acme"
)

// A proofWatcher is the transport to an ACME authority. It notes why challenges fail
// (RFC 8555, section 8), because autocert discards the reason, and reports nothing at
// all when a renewal fails.
type proofWatcher struct {
	next  http.RoundTripper
	names []string

	mu       sync.Mutex       // guards failures
	failures map[string]error // by name
}

// RoundTrip implements http.RoundTripper.
func (p *proofWatcher) RoundTrip(r *http.Request) (*http.Response, error) {
	res, err := p.next.RoundTrip(r)
	if err != nil || r.Method != http.MethodPost || res.StatusCode != http.StatusOK {
		return res, err
	}
	defer res.Body.Close()
	body, err := io.ReadAll(io.LimitReader(res.Body, maxEntry))
	if err != nil {
		return nil, err
	}
	p.noteAuthorization(body)
	res.Body = io.NopCloser(bytes.NewReader(body))
	return res, nil
}

// noteAuthorization ignores every response but the authorization of one of our names.
func (p *proofWatcher) noteAuthorization(body []byte) {
	var a struct {
		Status     string
		Identifier struct{ Value string }
		Challenges []struct {
			Error *struct{ Type, Detail string }
		}
	}
	if json.Unmarshal(body, &a) != nil {
		return
	}
	i := slices.IndexFunc(p.names, func(name string) bool { return strings.EqualFold(name, a.Identifier.Value) })
	if i < 0 {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if a.Status == acme.StatusValid {
		delete(p.failures, p.names[i])
		return
	}
	for _, c := range a.Challenges {
		if c.Error != nil {
			p.failures[p.names[i]] = fmt.Errorf("the authority could not validate %s: %.500q", p.names[i], c.Error.Type+": "+c.Error.Detail)
		}
	}
}

// take returns why a proof of name has failed since the last call, or nil.
func (p *proofWatcher) take(name string) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	err := p.failures[name]
	delete(p.failures, name)
	return err
}
