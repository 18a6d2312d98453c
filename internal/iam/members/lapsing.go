package members

import (
	"context"
	"fmt"
	"time"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/access"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// notice is how long before its end a membership counts as ending.
const notice = 7 * 24 * time.Hour

// A Lapsing is a membership that has stopped or soon will, and whose rights something still uses.
type Lapsing struct {
	Org      auth.OrgID
	Person   string
	Disabled bool      // the membership is suspended, or the account disabled
	Expires  time.Time // zero: never
	Provided bool      // each single sign-on extends it
	Running  []access.Belonging
}

// Lapsing returns such memberships of all organisations that are in use. It is for the server's own work, and checks no permission.
// A membership that single sign-on extends by less than four weeks counts only in its last quarter.
func (r *Service) Lapsing(ctx context.Context, now time.Time) ([]Lapsing, error) {
	type row struct {
		Lapsing
		days int64
	}
	const q = `SELECT m.org, m.person, m.disabled OR p.disabled, m.expires_at, m.provider <> '' AND m.ends_at <> m.expires_at, COALESCE(s.days, 0)
		FROM member m JOIN person p ON p.id = m.person JOIN org o ON o.id = m.org LEFT JOIN sign_in_provider s ON s.uid = m.provider
		WHERE (m.disabled OR p.disabled OR (m.expires_at > 0 AND m.expires_at <= $1)) AND NOT o.disabled ORDER BY m.org, m.person`
	fields := func(x *row) []any {
		return []any{&x.Org, &x.Person, &x.Disabled, store.Time(&x.Expires), &x.Provided, &x.days}
	}
	rows, err := store.Collect(store.ForAll(ctx), r.core, fields, q, now.Add(notice).UnixMicro())
	if err != nil {
		return nil, fmt.Errorf("list memberships that end: %w", err)
	}
	byOrg := map[auth.OrgID][]Lapsing{}
	for _, x := range rows {
		quarter := time.Duration(x.days) * 6 * time.Hour
		if x.Disabled || !x.Provided || x.Expires.Sub(now) <= quarter {
			byOrg[x.Org] = append(byOrg[x.Org], x.Lapsing)
		}
	}
	var all []Lapsing
	for org, some := range byOrg {
		some, err := r.withRunning(iam.ForOrg(ctx, org), org, some)
		if err != nil {
			return nil, err
		}
		all = append(all, some...)
	}
	return all, nil
}

// withRunning returns those of an organisation's memberships on which something runs.
func (r *Service) withRunning(ctx context.Context, org auth.OrgID, all []Lapsing) ([]Lapsing, error) {
	var people []string
	for _, x := range all {
		people = append(people, x.Person)
	}
	running, err := store.Read(ctx, r.core, func(tx *store.Tx) (map[string][]access.Belonging, error) {
		return r.access.Running(ctx, tx, org, people...)
	})
	var some []Lapsing
	for _, x := range all {
		x.Running = running[x.Person]
		if len(x.Running) > 0 {
			some = append(some, x)
		}
	}
	return some, err
}

// warnOfStopping warns the actor about the belongings that stop because a member is suspended, or gets another end date.
func (r *Service) warnOfStopping(ctx context.Context, tx *store.Tx, a iam.Actor, h rbac.Holder, old, changed records.Member) error {
	var news string
	switch {
	case changed.Disabled && !old.Disabled:
		news = "what runs on their rights stops during the suspension"
	case !changed.Expires.IsZero() && !changed.Expires.Equal(old.Expires):
		news = "what runs on their rights stops when the membership ends, at " + changed.Expires.UTC().Format(time.RFC3339)
	default:
		return nil
	}
	running, err := r.access.Running(ctx, tx, old.Org, old.Person)
	if err != nil {
		return err
	}
	return warnOf(ctx, tx, a, h, old.Org, old.Person, running[old.Person], news)
}
