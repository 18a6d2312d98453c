// Package deviceapi is the HTTPS API from which devices and holders of download tokens get
// artifacts: plain downloads, a TUF repository, a small update protocol, and hawkBit's
// Direct Device Integration API.
//
// A device authenticates as it does for MQTT, under the same locks and policies, and
// gets only the file that a rollout offers it.
package deviceapi

import (
	"cmp"
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/inflight"
	"github.com/keepmq/keepmq/internal/base/textfile"
	"github.com/keepmq/keepmq/internal/device/presence"
	"github.com/keepmq/keepmq/internal/iam/verify"
	"github.com/keepmq/keepmq/internal/ota/artifact"
	"github.com/keepmq/keepmq/internal/ota/rollout"
)

const maxBody = 256 << 10 // SWUpdate sends its log

// A Config holds the services behind the API. All are required.
type Config struct {
	Verifier  *verify.Service
	Artifacts *artifact.Service
	Rollouts  *rollout.Service
	Presence  *presence.Service // is told when a device was last seen
	Log       *slog.Logger
	Conn      func(*http.Request) net.Conn // the device's own connection; nil for a request that was passed on
}

type server struct{ Config }

type handler func(http.ResponseWriter, *http.Request, caller) error

// New returns the handler for /ota/ and /hawkbit/.
func New(c Config) http.Handler {
	s, mux := server{c}, http.NewServeMux()
	mux.Handle("GET /ota/{org}/files/{name}/{version}", s.anyCaller(s.file))
	mux.Handle("GET /ota/{org}/tuf/{file}", s.anyCaller(s.metadata))
	mux.Handle("GET /ota/{org}/update/{name}", s.device(s.update))
	mux.Handle("GET /ota/{org}/update/{name}/file", s.device(s.updateFile))
	mux.Handle("POST /ota/{org}/update/{name}", s.device(s.report))

	const ddi = " /hawkbit/{org}/controller/v1/{device}"
	mux.Handle("GET"+ddi, s.device(s.controller))
	mux.Handle("GET"+ddi+"/deploymentBase/{action}", s.device(s.deployment))
	mux.Handle("POST"+ddi+"/deploymentBase/{action}/feedback", s.device(s.deploymentFeedback))
	mux.Handle("GET"+ddi+"/cancelAction/{action}", s.device(s.cancellation))
	mux.Handle("POST"+ddi+"/cancelAction/{action}/feedback", s.device(s.cancellationFeedback))
	mux.Handle("GET"+ddi+"/confirmationBase", s.device(s.confirmationBase))
	mux.Handle("GET"+ddi+"/confirmationBase/{action}", s.device(s.confirmation))
	mux.Handle("POST"+ddi+"/confirmationBase/{action}/feedback", s.device(s.confirmationFeedback))
	mux.Handle("POST"+ddi+"/confirmationBase/activateAutoConfirm", s.device(s.activateAutoConfirm))
	mux.Handle("POST"+ddi+"/confirmationBase/deactivateAutoConfirm", s.device(s.deactivateAutoConfirm))
	mux.Handle("GET"+ddi+"/installedBase/{action}", s.device(s.installed))
	mux.Handle("PUT"+ddi+"/installedBase", s.device(s.setInstalled))
	mux.Handle("PUT"+ddi+"/configData", s.device(s.configData))
	mux.Handle("GET"+ddi+"/softwaremodules/{name}/artifacts/{version}", s.device(s.file))
	return mux
}

// anyCaller serves an authenticated device, link or token.
func (s server) anyCaller(h handler) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Cache-Control", "no-store")
		w.Header().Set("X-Content-Type-Options", "nosniff")
		w.Header().Set("Content-Security-Policy", "default-src 'none'; frame-ancestors 'none'")
		_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(2 * time.Minute))
		if err := s.serve(w, r, h); err != nil {
			s.refuse(w, r, err)
		}
	}
}

func (s server) serve(w http.ResponseWriter, r *http.Request, h handler) error {
	c, err := s.authenticate(r)
	if err != nil {
		return err
	}
	if c.itself { // anybody may hold a link or a download token
		s.Presence.Reported(c.org, c.device.ID, time.Now())
	}
	inflight.LimitBody(r, maxBody)
	// A whole fleet counts as one caller, so that it leaves capacity for its operators.
	if err := inflight.Admit(r.Context(), inflight.Caller{Tenant: string(c.org), Name: "devices"}); err != nil {
		return err
	}
	return h(w, r, c)
}

// device serves only a device that shows its own credentials.
func (s server) device(h handler) http.HandlerFunc {
	return s.anyCaller(func(w http.ResponseWriter, r *http.Request, c caller) error {
		if !c.itself {
			return errs.E(errs.Denied, "this path needs a device's own token or certificate")
		}
		return h(w, r, c)
	})
}

var statuses = map[errs.Code]int{
	errs.Invalid: http.StatusBadRequest, errs.Unauthenticated: http.StatusUnauthorized, errs.Denied: http.StatusForbidden,
	errs.NotFound: http.StatusNotFound, errs.Conflict: http.StatusConflict, errs.Exhausted: http.StatusTooManyRequests,
}

func (s server) refuse(w http.ResponseWriter, r *http.Request, err error) {
	status := cmp.Or(statuses[errs.CodeOf(err)], http.StatusServiceUnavailable)
	if inflight.TooLarge(r.Context()) {
		status = http.StatusRequestEntityTooLarge
	}
	switch status {
	case http.StatusUnauthorized:
		w.Header().Set("WWW-Authenticate", `Basic realm="keepmq"`)
	case http.StatusTooManyRequests, http.StatusServiceUnavailable:
		w.Header().Set("Retry-After", "10")
	}
	if status == http.StatusServiceUnavailable && r.Context().Err() == nil && !errors.Is(err, inflight.ErrBusy) {
		s.Log.Error("cannot answer a request for an update", "route", r.Pattern, "err", err) // the URL may hold a token
	}
	w.Header().Set("Content-Type", "application/problem+json")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(object{"status": status, "title": http.StatusText(status), "detail": cmp.Or(errs.Message(err), "try again later")})
}

type object = map[string]any

func reply(w http.ResponseWriter, v any) error {
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(v) // the device may be gone
	return nil
}

func decode(body io.Reader, into any) error {
	if err := json.NewDecoder(textfile.Reader(body)).Decode(into); err != nil {
		return errs.E(errs.Invalid, "the body must be JSON of at most %d KiB: %.100v", maxBody>>10, err)
	}
	return nil
}

// interval returns how long a device should wait before it asks again.
func interval(o rollout.Offer) time.Duration {
	if o.Soon {
		return 30 * time.Second
	}
	return 5 * time.Minute
}
