package selfcheck

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"time"

	"github.com/keepmq/keepmq/internal/base/health"
	"github.com/keepmq/keepmq/internal/base/sleep"
)

const (
	heartbeatEvery = time.Minute
	// heartbeatRetry is the pause after a failed call, and while the server is not well.
	// It also comes before the first call, so that a server that keeps crashing at its start makes none.
	heartbeatRetry   = 10 * time.Second
	heartbeatTimeout = 10 * time.Second
)

// A Heartbeat calls a URL for as long as the server is healthy. Whoever has that URL raises the alarm when the calls stop.
type Heartbeat struct {
	URL     string
	Client  *http.Client
	Healthy func() bool
	Tracker *health.Tracker // is told when the calls fail
}

// HeartbeatClient returns a client for a Heartbeat. It trusts roots or, with nil, the system's authorities.
func HeartbeatClient(roots *x509.CertPool) *http.Client {
	return &http.Client{
		Transport: &http.Transport{
			Proxy:             http.ProxyFromEnvironment,
			TLSClientConfig:   &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: roots},
			DisableKeepAlives: true,
		},
		// A redirect usually leads to a sign-in page, whose status is 200.
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
}

// Run makes the calls until ctx ends.
func (h Heartbeat) Run(ctx context.Context) {
	const part = "heartbeat"
	defer h.Tracker.Remove(part)
	failures := 0
	for next := time.Now().Add(heartbeatRetry); sleep.For(ctx, time.Until(next)); {
		began := time.Now()
		next = began.Add(heartbeatRetry)
		if !h.Healthy() {
			continue
		}
		err := h.call(ctx)
		if err == nil {
			failures, next = 0, began.Add(heartbeatEvery)
			h.Tracker.Set(part, health.Status{Kind: health.Outside, State: health.Working})
			continue
		}
		failures++
		if failures > 1 {
			h.Tracker.Set(part, health.Status{
				Kind: health.Outside, State: health.Warning, Reason: "the heartbeat does not reach its monitor", Cause: err.Error(),
				Remedy: "check alerts.heartbeat_url and alerts.heartbeat_ca",
			})
		}
	}
}

// call makes one call. Its error does not quote the URL, with which anybody could keep the monitor quiet.
func (h Heartbeat) call(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, heartbeatTimeout)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, h.URL, nil) // older releases of Uptime Kuma accept only GET
	if err != nil {
		return errors.New("the URL is malformed")
	}
	response, err := h.Client.Do(request)
	if failed, quotesURL := errors.AsType[*url.Error](err); quotesURL {
		return failed.Err
	}
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode/100 != 2 {
		return fmt.Errorf("it answers with status %d", response.StatusCode)
	}
	body, _ := io.ReadAll(io.LimitReader(response.Body, 64)) // the status is enough without it
	if bytes.HasPrefix(body, []byte("OK (not found)")) {     // Healthchecks.io says so with status 200
		return errors.New("it does not know this check")
	}
	return nil
}
