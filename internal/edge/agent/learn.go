package agent

import (
	"context"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
)

const maxRoots = 16

// learn asks the server for its roots, so that the device knows the next one
// before it is needed. Only who is verified with the present ones is asked, and
// only an answer with which it goes on being verified is taken: no mistake there can
// cut the device off.
func (d *device) learn(ctx context.Context) error {
	text, by, err := d.server.authorities(ctx)
	if err != nil {
		return fmt.Errorf("ask for the server's authorities: %w", err)
	}
	if text == d.settings.Learned {
		return nil
	}
	next := d.settings
	if !next.Instead {
		next.Instead = containsAll([]byte(text), []byte(next.CA))
	}
	next.Learned = text
	roots, err := next.check()
	if err != nil {
		return err
	}
	if !slices.ContainsFunc(by, func(c *x509.Certificate) bool { return containsAll([]byte(next.trusted()), encode(c)) }) {
		return errors.New("the authority that has verified the server is not among those that it names")
	}
	if err := next.save(d.home); err != nil {
		return err
	}
	// The other settings never change, and others read them.
	d.settings.Learned, d.settings.Instead, d.server.roots = next.Learned, next.Instead, roots
	d.roots.Store(roots)
	return nil
}

func containsAll(all, some []byte) bool {
	have, err := parseChain(all)
	if err != nil {
		return false
	}
	want, err := parseChain(some)
	return err == nil && !slices.ContainsFunc(want, func(c *x509.Certificate) bool { return !slices.ContainsFunc(have, c.Equal) })
}

func encode(c *x509.Certificate) []byte {
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.Raw})
}

// authorities returns the roots that the server names, PEM, and those that have
// verified this very connection.
func (s *server) authorities(ctx context.Context) (string, []*x509.Certificate, error) {
	ctx, cancel := context.WithTimeout(ctx, answerIn)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, s.url+"/api/v1/ca.pem", nil)
	if err != nil {
		return "", nil, fmt.Errorf("make request: %w", err)
	}
	res, err := s.client(nil).Do(req)
	if err != nil {
		return "", nil, unreachable(s.url, err, s.now())
	}
	defer res.Body.Close() //nolint:errcheck // read only
	text, err := io.ReadAll(io.LimitReader(res.Body, maxAnswer))
	if err != nil {
		return "", nil, unreachable(s.url, err, s.now())
	}
	if res.StatusCode != http.StatusOK {
		return "", nil, refused(res.StatusCode, text)
	}
	roots, err := parseChain(text)
	if err != nil || len(roots) > maxRoots {
		return "", nil, fmt.Errorf("the answer of %s holds no usable certificates: %w", s.url, err)
	}
	var by []*x509.Certificate
	for _, chain := range res.TLS.VerifiedChains {
		by = append(by, chain[len(chain)-1])
	}
	return string(text), by, nil
}
