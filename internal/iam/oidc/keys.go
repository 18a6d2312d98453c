package oidc

import (
	"bytes"
	"context"
	"io"
	"net/http"

	"github.com/coreos/go-oidc/v3/oidc"

	"github.com/keepmq/keepmq/internal/mqtt/auth/jwt"
)

// forKeys returns the context in which a verifier fetches a provider's key set.
func (c *Client) forKeys(ctx context.Context) context.Context {
	web := *c.http
	web.Transport = keyFilter{web.Transport}
	return oidc.ClientContext(ctx, &web)
}

// A keyFilter drops unusable keys from a fetched key set. Without it, go-oidc refuses
// the whole set over one unknown curve, and accepts weak keys.
type keyFilter struct{ next http.RoundTripper }

// RoundTrip implements http.RoundTripper.
func (f keyFilter) RoundTrip(r *http.Request) (*http.Response, error) {
	res, err := f.next.RoundTrip(r)
	if err != nil || res.StatusCode != http.StatusOK {
		return res, err
	}
	defer res.Body.Close()
	document, err := io.ReadAll(res.Body)
	if err != nil {
		return nil, err
	}
	if document, err = jwt.FilterKeys(document); err != nil {
		return nil, err
	}
	res.Body, res.ContentLength = io.NopCloser(bytes.NewReader(document)), int64(len(document))
	return res, nil
}
