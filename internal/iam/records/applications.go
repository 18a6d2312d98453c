package records

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// An Application is an API key: with its token an application connects, and
// calls the API for its own organisation.
type Application struct {
	Org      auth.OrgID
	Key      string // "a-{org}-{10 characters}", generated
	Name     string // for people
	Disabled bool
	Created  time.Time

	Role        string    // what it may do at most; rbac.Application when empty
	Permissions []string  // no more than these of it; none: all that the role allows
	Limited     bool      // with the devices in Groups only
	Groups      []string  // resource groups
	Expires     time.Time // of a new one: when its token ends; zero: never
	// Maker is who stands behind it: it never may do more than that person or API
	// key. A part of KeepMQ itself stands behind the first ones.
	Maker auth.Principal

	// These say that a change does not name Limited and Groups, or Permissions.
	KeepsLimit, KeepsPermissions bool

	// These are set where a key is shown to somebody.
	Lapse     Lapse
	Narrowed  bool      // it works, but its owner lacks some of its rights
	Until     time.Time // when the membership behind it ends; zero: never
	OwnerName string    // of the person or API key that owns it, if the caller may know it
}

// Principal returns who the application is when it connects.
func (p Application) Principal() auth.Principal {
	return auth.Principal{Org: p.Org, Kind: auth.Application, ID: p.Key}
}

// ApplicationColumns lists the columns of one application, in the order ScanRow reads them.
const ApplicationColumns = `org, key, name, disabled, created_at, role, permissions, limited, maker_kind, maker`

// ScanRow reads the value from a database row.
func (p *Application) ScanRow(row store.Scanner) error {
	var makerKind int64
	var permissions string
	err := row.Scan(&p.Org, &p.Key, &p.Name, &p.Disabled, store.UnixTime(&p.Created),
		&p.Role, &permissions, &p.Limited, &makerKind, &p.Maker.ID)
	p.Permissions = strings.Fields(permissions)
	p.Maker.Kind = auth.Kind(makerKind)
	if p.Maker.Kind != auth.Person {
		p.Maker.Org = p.Org
	}
	return err
}

func noApplication(key string) error {
	return errs.E(errs.NotFound, "API key %q not found", key)
}

// Complete checks a new API key of a, and fills in what the caller left out.
func (p *Application) Complete(a iam.Actor) error {
	p.Groups = iam.Tidy(p.Groups)
	if p.Maker.Kind == auth.Service {
		p.Maker.Org = p.Org
	} else {
		p.Maker = auth.Principal{Org: a.Principal.Org, Kind: a.Principal.Kind, ID: a.Principal.ID}
		if p.Role == "" {
			p.Role = rbac.Application
		}
	}
	var bad iam.Mistakes
	bad.Add(iam.CheckText("name", p.Name, 100))
	scope, err := rbac.Parse(p.Permissions)
	bad.Add(err)
	p.Permissions = scope.Names()
	return bad.Err()
}

// Detail describes what an API key may do for the audit record.
func (p Application) Detail() map[string]any {
	return map[string]any{"name": p.Name, "role": p.Role, "permissions": strings.Join(p.Permissions, " "),
		"limited": p.Limited, "groups": strings.Join(p.Groups, " "), "maker": p.Maker.String()}
}

// ReadApplication reads one application from the store.
func ReadApplication(ctx context.Context, tx *store.Tx, org auth.OrgID, key string) (Application, error) {
	const q = `SELECT ` + ApplicationColumns + ` FROM application WHERE org = $1 AND key = $2`
	p, err := iam.One[Application](tx.QueryRowContext(ctx, q, org, key), noApplication(key))
	if err == nil && p.Limited {
		p.Groups, err = readGroupsOf(ctx, tx, p.Principal())
	}
	return p, err
}

// BehindNone checks that no API key stands on the rights of maker.
func BehindNone(ctx context.Context, tx *store.Tx, maker auth.Principal) error {
	const q = `SELECT key FROM application WHERE org = $1 AND maker_kind = $2 AND maker = $3 LIMIT 1`
	var key string
	switch err := tx.QueryRowContext(ctx, q, maker.Org, int64(maker.Kind), maker.ID).Scan(&key); {
	case errors.Is(err, sql.ErrNoRows):
		return nil
	case err != nil:
		return fmt.Errorf("look for API keys: %w", err)
	}
	return errs.E(errs.Conflict, "it owns API key %q, which would stop working; take the key over with keepmq app set and replace its token, or delete it", key)
}

// MaxMakers is how many API keys may stand behind one another, each made with
// the one before.
const MaxMakers = 4

// Own returns what an API key was given, whoever made it.
func (p Application) Own(ctx context.Context, tx *store.Tx) (rbac.Rights, error) {
	rights := rbac.Rights{Limited: p.Limited, Groups: p.Groups}
	var err error
	if rights.Set, err = roleSet(ctx, tx, p.Org, p.Role); err != nil {
		return rbac.Rights{}, err
	}
	if len(p.Permissions) > 0 {
		scope, err := rbac.Parse(p.Permissions)
		if err != nil {
			return rbac.Rights{}, err
		}
		rights.Set &= scope
	}
	return rights, nil
}

// OfService completes a new API key of a service account, whose rights it has
// unless told otherwise.
func (p *Application) OfService(ctx context.Context, tx *store.Tx) error {
	s, err := ReadService(ctx, tx, p.Org, p.Maker.ID)
	if err != nil {
		return err
	}
	if p.Role == "" {
		if p.Limited || len(p.Groups) > 0 {
			return errs.E(errs.Invalid, "groups take a role; without one, the API key has the rights of its service account")
		}
		p.Role, p.Limited, p.Groups = s.Role, s.Limited, s.Groups
	}
	return nil
}
