package update

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/ota/artifact/pull"
	"github.com/keepmq/keepmq/internal/ota/artifact/tuf"
)

// Flag is the agent's flag that turns updates on.
const Flag = "update-root"

const (
	trialTime = 5 * time.Minute
	maxAnswer = 4 << 20
)

// permanentError is a permanent fault of a version or of this device, so a retry does not help.
type permanentError struct{ error }

// Connected notes that the agent has reached the broker.
func (u *Updater) Connected() {
	u.connected.Notify()
}

// Run asks for updates below base, https://HOST/ota/ORG, until ctx ends or the agent
// must be restarted. client presents the device's current certificate.
func (u *Updater) Run(ctx context.Context, base string, client func() *http.Client) (restart bool) {
	if trial := u.state.Trial; trial.Version != "" {
		select {
		case <-ctx.Done():
			return false
		case <-time.After(trialTime):
			_ = u.reject(trial.Version, fmt.Errorf("the new agent did not connect within %v", trialTime)) // else the loader counts it out
			return true
		case <-u.connected:
		}
		u.state.Current, u.state.Trial = trial, tuf.Target{}
		if err := u.save(); err != nil {
			u.Log.Warn("cannot confirm the update", "err", err)
			return true
		}
		u.trial.Store(false)
		u.Log.Info("updated", "version", trial.Version)
		u.prune(trial)
	}
	for {
		s := &session{base: base, client: client(), wait: time.Minute}
		if restart, err := u.check(ctx, s); restart {
			return true
		} else if err != nil && ctx.Err() == nil {
			u.Log.Warn("cannot check for updates", "err", err)
		}
		select {
		case <-ctx.Done():
			return false
		case <-time.After(s.wait + rand.N(s.wait/5)): //nolint:gosec // it only spreads a fleet's requests
		}
	}
}

// check asks once. Naming the running version is also the report of a success.
func (u *Updater) check(ctx context.Context, s *session) (restart bool, err error) {
	var offer tuf.Target
	if err = u.reportFailure(ctx, s); err == nil {
		err = s.call(ctx, http.MethodGet, "/update/"+u.Artifact+"?version="+url.QueryEscape(cmp.Or(u.state.Current.Version, u.Version)), nil, &offer)
	}
	if err != nil || offer.Version == "" {
		return false, err
	}
	err = u.prepare(ctx, s, offer.Version)
	_, local := errors.AsType[*fs.PathError](err)
	if _, final := errors.AsType[permanentError](err); (final || local || errors.Is(err, pull.ErrMismatch)) && ctx.Err() == nil {
		u.prune(u.state.Current)
		return false, errors.Join(u.reject(offer.Version, err), u.reportFailure(ctx, s))
	}
	return err == nil, err
}

// reportFailure reports a failure until the server has received it.
func (u *Updater) reportFailure(ctx context.Context, s *session) error {
	if u.state.Failure.Version == "" {
		return nil
	}
	body, err := json.Marshal(u.state.Failure)
	if err != nil {
		return err
	}
	err = s.call(ctx, http.MethodPost, "/update/"+u.Artifact, body, nil)
	if err != nil && !notFound(err) {
		return err
	}
	u.state.Failure = report{}
	return u.save()
}

func notFound(err error) bool {
	refusal, ok := errors.AsType[*pull.Refusal](err)
	return ok && refusal.Status == http.StatusNotFound
}

// prepare downloads and checks a version, and puts it on trial. Size and digest come
// from the signatures, not from the offer.
func (u *Updater) prepare(ctx context.Context, s *session, version string) error {
	trusted, _, err := tuf.Describe(u.state.Trust.Root)
	if err != nil {
		return permanentError{err}
	}
	var proof tuf.Proof
	// Naming the root lets a restored server notice that it has lost it.
	if err := s.call(ctx, http.MethodGet, fmt.Sprint("/tuf/proof.json?root=", trusted), nil, &proof); notFound(err) {
		return permanentError{err}
	} else if err != nil {
		return err
	}
	verified, err := proof.Verify(u.state.Trust, time.Now())
	if errors.Is(err, tuf.ErrBehind) { // the version is not to blame, so it is tried again
		return fmt.Errorf("the server lacks root %d; an owner must run keepmq artifact root renew: %w", trusted, err)
	}
	if err != nil {
		return permanentError{err}
	}
	u.state.Trust = verified.Trust
	t, err := verified.Find(u.Artifact, version)
	if err != nil {
		return permanentError{err}
	}
	u.prune(t)
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, s.base+"/files/"+t.Name+"/"+t.Version, nil)
	if err != nil {
		return err
	}
	if err := u.save(); err != nil {
		return err
	}
	if err := pull.File(s.client, req, u.path(t), t.Size, t.SHA256); err != nil {
		return err
	}
	if err := u.try(ctx, u.path(t)); err != nil {
		return err
	}
	u.state.Trial, u.state.Starts = t, 0
	return u.save()
}

// try makes sure that a program runs here, takes our flags, and can be updated in turn.
func (u *Updater) try(ctx context.Context, program string) error {
	if err := os.Chmod(program, 0o700); err != nil { //nolint:gosec // it is a program
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	c := exec.CommandContext(ctx, program, u.Args...) //nolint:gosec // verified
	c.Args, c.WaitDelay = append(c.Args, "--help"), time.Second
	out, err := c.CombinedOutput()
	if err == nil && !bytes.Contains(out, []byte("--"+Flag)) {
		err = errors.New("it lacks --" + Flag)
	}
	if cause := errors.Unwrap(err); cause != nil {
		err = cause
	}
	if err != nil {
		return permanentError{fmt.Errorf("the file does not run as an agent on this device: %w %.150s", err, bytes.TrimSpace(out))}
	}
	return nil
}

// prune deletes all versions and partial downloads but those of the current one and of keep.
func (u *Updater) prune(keep tuf.Target) {
	entries, _ := os.ReadDir(u.Dir) // leftovers are deleted next time
	for _, e := range entries {
		rest, ours := strings.CutPrefix(e.Name(), "keepmq-")
		if digest, _, _ := strings.Cut(rest, "."); ours && digest != keep.SHA256 && digest != u.state.Current.SHA256 {
			_ = os.Remove(filepath.Join(u.Dir, e.Name()))
		}
	}
}

// A session is one round of requests.
type session struct {
	base   string
	client *http.Client
	wait   time.Duration // until the next, as the server wishes
}

func (s *session) call(ctx context.Context, method, path string, body []byte, out any) error {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, method, s.base+path, bytes.NewReader(body))
	if err != nil {
		return err
	}
	res, err := s.client.Do(req)
	if err != nil {
		return err
	}
	defer res.Body.Close()
	if seconds, err := strconv.Atoi(res.Header.Get("Retry-After")); err == nil {
		s.wait = time.Duration(min(max(seconds, 1), 3600)) * time.Second
	}
	switch res.StatusCode {
	case http.StatusNoContent:
		return nil
	case http.StatusOK:
		return json.NewDecoder(io.LimitReader(res.Body, maxAnswer)).Decode(out)
	}
	return pull.Refused(res)
}
