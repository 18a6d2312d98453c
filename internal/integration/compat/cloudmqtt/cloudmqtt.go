// Package cloudmqtt is the HTTP face of CloudMQTT, for programs that were written for
// it: below /cloudmqtt/api that of an instance, its users and their rules, and at
// /api/instances that of an account, which has instances.
//
// An instance is an organisation without Watson's or Hemtjänst's conventions. The face has no state and no
// rules of its own: each route calls the same functions as our own API, so that
// permissions, limits and audit records are the same. Routes are in routes.go; what
// differs from the platform is in docs/reference/mosquitto.md.
package cloudmqtt

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"net/http"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/refusals"
	"github.com/keepmq/keepmq/internal/iam/registry"
	"github.com/keepmq/keepmq/internal/integration/compat"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

const (
	ofInstance = "/cloudmqtt/api"
	ofAccount  = "/api/instances" // its client insists on it
)

// A Config names the parts that the face stands on. All fields are required.
type Config struct {
	Registry *registry.Registry
	// Connections returns the clients of an organisation that are connected.
	Connections func(auth.OrgID) []Connection
	// Restart has the clients of an organisation connect again and, with reset, deletes
	// what is kept for them.
	Restart func(ctx context.Context, org auth.OrgID, reset bool) error
	Broker  func() string // the address of the broker, as a URL
	Log     *slog.Logger
}

type server struct {
	Config
	foreign *http.CrossOriginProtection
}

// Faces returns the API of one instance and that of the account, with their tables of routes.
func Faces(c Config) (instance, account compat.Face) {
	s := &server{Config: c, foreign: http.NewCrossOriginProtection()}
	instance = compat.Face{Base: ofInstance, Routes: s.routes(), Access: c.Registry.Access, Limits: c.Registry.Limits, Refusals: c.Registry.Refusals, Log: c.Log, Who: s.key, Refuse: refuse}
	account = compat.Face{Base: ofAccount, Routes: s.accountRoutes(), Access: c.Registry.Access, Limits: c.Registry.Limits, Refusals: c.Registry.Refusals, Log: c.Log, Who: s.administrator, Refuse: refuse}
	return instance, account
}

// New returns the handler for /cloudmqtt/ and /api/instances, with everything below.
func New(c Config) http.Handler {
	instanceFace, accountFace := Faces(c)
	instance, account := instanceFace.Handler(), accountFace.Handler()
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == ofAccount || strings.HasPrefix(r.URL.Path, ofAccount+"/") {
			account.ServeHTTP(w, r)
			return
		}
		instance.ServeHTTP(w, r)
	})
}

// password returns the one word with which a request is authenticated. A browser that
// knows it must not send it for a page of somebody else: some routes take no body,
// whose type would tell.
func (s *server) password(r *http.Request) (string, error) {
	if err := s.foreign.Check(r); err != nil {
		return "", errs.Wrap(errs.Denied, err, "a page of another origin may not do this")
	}
	user, word, ok := r.BasicAuth()
	if !ok || user != "" || word == "" || len(r.Header.Values("Authorization")) != 1 {
		return "", errs.E(errs.Unauthenticated, "a key is needed, as the password of an empty user name")
	}
	return word, nil
}

// key authenticates an API key, which is one word here: the key, a hyphen and its
// token. Its organisation is the one that a request is about.
func (s *server) key(r *http.Request, address string) (iam.Actor, auth.OrgID, error) {
	word, err := s.password(r)
	if err != nil {
		return iam.Actor{}, "", err
	}
	at := max(strings.LastIndexByte(word, '-'), 0) // a token has none
	a, err := s.Registry.Verifier.ApplicationActor(r.Context(), word[:at], secret.New(strings.TrimPrefix(word[at:], "-")), address)
	return a, a.Principal.Org, wrongKey(err)
}

// administrator authenticates an administrator of the installation by the token of a
// session: API keys are of one organisation, and make none.
func (s *server) administrator(r *http.Request, address string) (iam.Actor, auth.OrgID, error) {
	word, err := s.password(r)
	if err != nil {
		return iam.Actor{}, "", err
	}
	a, err := s.Registry.OAuth.Bearer(r.Context(), secret.New(word), address)
	return a, "", wrongKey(err)
}

// wrongKey has every key that is not good refused in the same words.
func wrongKey(err error) error {
	if errors.Is(err, refusals.ErrNoRights) { // the key is right
		return err
	}
	switch errs.CodeOf(err) {
	case errs.Unauthenticated, errs.NotFound, errs.Invalid:
		return errs.Wrap(errs.Unauthenticated, err, "the key is wrong")
	}
	return err
}

func refuse(w http.ResponseWriter, status int, err error) {
	text := errs.Message(err)
	if text == "" || errs.CodeOf(err) == errs.Internal {
		text = http.StatusText(status)
	}
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(map[string]string{"error": text}) // the caller may be gone: nobody is left to be told
}
