package caremote

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/pinnedtls"
	"github.com/keepmq/keepmq/internal/base/sleep"
)

const (
	dialTime  = 3 * time.Second
	callTime  = 10 * time.Second // with all attempts
	attempts  = 3
	firstWait = 100 * time.Millisecond // before the second attempt; then twice as long
	restTime  = time.Second            // after a failed call, nobody else tries for so long
)

// A caller asks the authority at one address, which must have one key.
type caller struct {
	address string
	http    *http.Client
	failed  atomic.Int64 // when a call last failed; 0: it did not
}

func newCaller(address string, who *Identity, authority ed25519.PublicKey, name string) (*caller, error) {
	roots, err := pinnedtls.Trust(authority)
	if err != nil {
		return nil, err
	}
	return &caller{address: address, http: &http.Client{Transport: &http.Transport{
		DialContext:         (&net.Dialer{Timeout: dialTime}).DialContext,
		TLSClientConfig:     &tls.Config{MinVersion: tls.VersionTLS13, RootCAs: roots, ServerName: name, Certificates: []tls.Certificate{who.tls}},
		TLSHandshakeTimeout: dialTime,
		ForceAttemptHTTP2:   true,
		IdleConnTimeout:     time.Minute,
		// A connection to a machine that is gone is noticed before a call ends.
		HTTP2: &http.HTTP2Config{SendPingTimeout: 2 * time.Second, PingTimeout: 2 * time.Second},
	}}}, nil
}

func (c *caller) close() { c.http.CloseIdleConnections() }

// ask calls a method and reads the answer into out. It tries again when no answer
// comes, so what it asks for must be the same thing each time.
func (c *caller) ask(ctx context.Context, path string, in, out any) error {
	body, err := json.Marshal(in)
	if err != nil {
		return fmt.Errorf("encode request: %w", err)
	}
	ctx, cancel := context.WithTimeout(ctx, callTime)
	defer cancel()
	retry := sleep.Backoff{Min: firstWait, Max: callTime}
	for i := range attempts {
		if err = c.once(ctx, path, body, out); err == nil || refused(err) {
			c.failed.Store(0)
			return err
		}
		if i == attempts-1 || !retry.Wait(ctx) {
			break
		}
	}
	if !errors.Is(ctx.Err(), context.Canceled) { // a caller that gives up says nothing about the authority
		c.failed.Store(time.Now().UnixNano())
	}
	return errs.Wrap(errs.Unavailable, err, "the certificate authority cannot be reached; try again later")
}

// askSoon is ask for many who ask at one time: when the authority was away a moment
// ago, it does not make each of them wait for that.
func (c *caller) askSoon(ctx context.Context, path string, in, out any) error {
	if err := c.rests(); err != nil {
		return err
	}
	return c.ask(ctx, path, in, out)
}

// rests refuses when a call has failed a moment ago.
func (c *caller) rests() error {
	if at := c.failed.Load(); at != 0 && time.Since(time.Unix(0, at)) < restTime {
		return errs.E(errs.Unavailable, "the certificate authority cannot be reached; try again later")
	}
	return nil
}

// askOnce is ask for what must not be done twice.
func (c *caller) askOnce(ctx context.Context, path string, in, out any) error {
	body, err := json.Marshal(in)
	if err != nil {
		return fmt.Errorf("encode request: %w", err)
	}
	ctx, cancel := context.WithTimeout(ctx, callTime)
	defer cancel()
	if err = c.once(ctx, path, body, out); err == nil || refused(err) {
		return err
	}
	return errs.Wrap(errs.Unavailable, err, "there is no answer from the certificate authority; keepmq ca status shows whether it was done")
}

func (c *caller) once(ctx context.Context, path string, body []byte, out any) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, "https://"+c.address+path, bytes.NewReader(body))
	if err != nil {
		return err
	}
	res, err := c.http.Do(req)
	if err != nil {
		return err
	}
	defer res.Body.Close()
	return decode(res, out)
}
