// Package orgconfig keeps an organisation's configuration in YAML files: it dumps it, compares
// files with it, and applies them.
//
// It knows no resource. Each declares a resource.Section, and the rest comes from the API's OpenAPI
// document. All reads and changes are requests to that API in the caller's name, so they are
// checked and audited like any other. docs/design/configuration.md has the reasons.
package orgconfig

import (
	"context"
	"encoding/hex"
	"errors"
	"log/slog"
	"net/http"
	"net/url"
	"slices"
	"sync"

	"github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/access"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/audit"
	"github.com/keepmq/keepmq/internal/storage/keyring"
	"github.com/keepmq/keepmq/internal/storage/resource"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// A Service dumps, compares and applies configurations.
type Service struct {
	DB       store.DB
	Ring     *keyring.Ring
	Audit    *audit.Log
	Log      *slog.Logger
	Access   access.Checker
	Sections []resource.Section
	Secrets  map[string]SecretReader // by section

	// The API sets these two when it is built.
	Connect func(iam.Actor) *client.Client
	OpenAPI func() []byte

	once     sync.Once
	kinds    []*kind
	kindsErr error

	applying sync.Map // the organisations in which an apply is at work
}

// A SecretReader returns the stored secrets of an item, by field. They are compared, and never sent anywhere.
type SecretReader func(ctx context.Context, org auth.OrgID, id string) (map[string]secret.String, error)

var errTooLong = errs.E(errs.Conflict, "this takes too long for one request; try again, or with fewer files at a time")

// A session is the work of one request. It implements resource.API.
type session struct {
	*Service
	actor     iam.Actor
	org       auth.OrgID
	orgName   string
	hemtjanst bool
	allowed   []string // the actor's permissions
}

// open refuses an account that is limited to groups. Such an account sees only a part of each setting, and must not treat that as the whole.
func (s *Service) open(ctx context.Context, a iam.Actor, org auth.OrgID) (*session, error) {
	if err := s.Access.May(ctx, a, org, rbac.OrgRead, rbac.WholeOrg); err != nil {
		return nil, err
	}
	allowed, err := s.Access.AllowedForAll(ctx, a, org)
	if err != nil {
		return nil, err
	}
	o, err := store.Read(iam.ForOrg(ctx, org), s.DB, func(tx *store.Tx) (records.Org, error) { return records.ReadOrg(ctx, tx, org) })
	if err != nil {
		return nil, iam.Outage.Wrap(err)
	}
	s.once.Do(func() { s.kinds, s.kindsErr = newKinds(s.Sections, s.OpenAPI()) })
	return &session{Service: s, actor: a, org: org, orgName: o.Name, hemtjanst: o.Hemtjanst, allowed: allowed.Names()}, s.kindsErr
}

func (s *session) mayChange(k *kind) bool { return slices.Contains(s.allowed, k.Permission) }

// Call implements resource.API. A refusal keeps its status and its message if it is passed on to the caller.
func (s *session) Call(ctx context.Context, method, path string, in, out any) error {
	err := s.Connect(s.actor).Do(ctx, method, "/orgs/"+string(s.org)+path, in, out)
	if err != nil && ctx.Err() != nil {
		return errTooLong
	}
	refusal, ok := errors.AsType[*client.Error](err)
	if !ok {
		return err
	}
	code := errs.Invalid
	switch {
	case refusal.Status >= http.StatusInternalServerError:
		code = errs.Unavailable
	case refusal.Status == http.StatusForbidden:
		code = errs.Denied
	}
	return errs.Wrap(code, refusal, refusal.Error())
}

// List implements resource.API.
func (s *session) List(ctx context.Context, path string, fn func(resource.Object) error) error {
	address, err := url.Parse(path)
	if err != nil {
		return err
	}
	for {
		var page struct {
			Items []resource.Object `json:"items"`
			Next  string            `json:"next"`
		}
		if err := s.Call(ctx, http.MethodGet, address.String(), nil, &page); err != nil {
			return err
		}
		for _, item := range page.Items {
			if err := fn(item); err != nil {
				return err
			}
		}
		if page.Next == "" {
			return nil
		}
		query := address.Query()
		query.Set("after", page.Next)
		address.RawQuery = query.Encode()
	}
}

// digest returns a keyed hash of some values, which may contain secrets.
func (s *session) digest(values ...any) string {
	return hex.EncodeToString(s.Ring.MAC("configuration/digest/1", []byte(s.org), encode(values))[:12])
}
