package loginservice

import (
	"context"
	"time"

	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// A Status is a login service as its owner sees it, without its secrets.
type Status struct {
	Name, URL, Format, Method, CA, Refusals string
	Form, Adopt, Disabled                   bool
	BodyFields, HeaderNames                 []string
	Created, Changed                        time.Time

	Dependent int64     // the user names that have logged in through it and are no MQTT users
	Noted     int64     // those of them with a Client.Note
	Adopted   int64     // the MQTT users that it has created
	LastLogin time.Time // of a dependent client; zero: there is none
	Problem   string    // why the latest call gave no verdict; "": it gave one, or there was none
}

// List returns the login service of an organisation, if it has one.
func (r *Service) List(ctx context.Context, a iam.Actor, org auth.OrgID) ([]Status, error) {
	ctx, _, err := r.access.Permit(ctx, a, org, rbac.IssuerRead, rbac.WholeOrg)
	if err != nil {
		return nil, err
	}
	e, err := r.endpointOf(ctx, org)
	if err != nil || e == nil {
		return nil, err
	}
	s := Status{
		Name: e.name, URL: e.settings.shownURL(), Format: e.settings.Format, Method: e.settings.Method, CA: e.settings.CA,
		Form: e.settings.Form, Adopt: e.settings.Adopt, Disabled: e.disabled, Refusals: e.settings.Refusals,
		BodyFields: e.requests.BodyFields(), HeaderNames: e.requests.HeaderNames(), Created: e.created, Changed: e.changed,
	}
	if p := r.gateOf(org).problem.Load(); p != nil && p.revision == e.revision() {
		s.Problem = p.text
	}
	r.flushLogins(ctx)
	err = r.core.View(ctx, func(tx *store.Tx) error {
		const q = `SELECT COUNT(*), COUNT(NULLIF(c.note, '')), COALESCE(MAX(c.login_at), 0),
			COALESCE((SELECT adopted FROM login_service WHERE org = $1), 0)` + fromDependent
		return tx.QueryRowContext(ctx, q, org).Scan(&s.Dependent, &s.Noted, store.Time(&s.LastLogin), &s.Adopted)
	})
	if err != nil {
		return nil, err
	}
	return []Status{s}, nil
}

// Get returns one login service.
func (r *Service) Get(ctx context.Context, a iam.Actor, org auth.OrgID, name string) (Status, error) {
	all, err := r.List(ctx, a, org)
	if err != nil {
		return Status{}, err
	}
	if len(all) == 0 || all[0].Name != name {
		return Status{}, notFound(name)
	}
	return all[0], nil
}

// StoredSecrets returns what the API hides of a service, by field, for comparison with a
// configuration file. It checks no permission.
func (r *Service) StoredSecrets(ctx context.Context, org auth.OrgID, name string) (map[string]secret.String, error) {
	e, err := r.named(ctx, org, name)
	if err != nil {
		return nil, err
	}
	hidden := map[string]secret.String{"headers": secret.New(e.settings.Headers), "body": secret.New(e.settings.Body)}
	if e.settings.shownURL() != e.settings.URL {
		hidden["url"] = secret.New(e.settings.URL)
	}
	return hidden, nil
}
