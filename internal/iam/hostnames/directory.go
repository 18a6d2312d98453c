package hostnames

import (
	"cmp"
	"context"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/pki/servercert"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// A Directory says which organisation a server name or a user name belongs to. Its answers
// never depend on which users exist. It is immutable; the zero value knows no organisation.
type Directory struct {
	Default auth.OrgID                           // of names without a prefix; empty: none
	Hosts   map[string]auth.OrgID                // the host names that organisations were given
	Orgs    map[auth.OrgID]records.TopicSettings // of every organisation; zero for a deleted one
}

// Knows reports whether an organisation has, or had, this id.
func (d *Directory) Knows(org auth.OrgID) bool {
	_, ok := d.Orgs[org]
	return ok
}

// HasUsers reports whether an organisation exists and has topics of its own. Only then can its clients sign in by a name.
func (d *Directory) HasUsers(org auth.OrgID) bool { return d.Orgs[org].OwnTopics }

// isID reports whether s must be read as an organisation's id. If there is a default organisation, a word such
// as "sensor" or "broker" does not count as an id merely because it has six letters.
func (d *Directory) isID(s string) bool {
	org, err := auth.ParseOrgID(s)
	return err == nil && (d.Default == "" || d.Knows(org))
}

// OrgOfHost returns the organisation that a TLS server name belongs to, or "".
func (d *Directory) OrgOfHost(serverName string) auth.OrgID {
	host := servercert.Host(serverName)
	if org, ok := d.Hosts[host]; ok {
		return org
	}
	first, rest, _ := strings.Cut(strings.ToLower(host), ".")
	second, _, _ := strings.Cut(rest, ".")
	if second == "messaging" && d.isID(first) {
		return auth.OrgID(first)
	}
	return ""
}

// Resolve returns the one organisation of a user name, or "", and the name within it.
// host is the result of OrgOfHost.
func (d *Directory) Resolve(host auth.OrgID, username string) (auth.OrgID, string) {
	if host != "" {
		return host, strings.TrimPrefix(username, string(host)+"/")
	}
	prefix, name, ok := strings.Cut(username, "/")
	if ok && d.isID(prefix) {
		return auth.OrgID(prefix), name
	}
	return d.Default, username
}

// Username returns the shortest user name that reaches name in org without the help of a server name.
func (d *Directory) Username(org auth.OrgID, name string) string {
	found, within := d.Resolve("", name)
	if found == org && within == name {
		return name
	}
	return string(org) + "/" + name
}

// Directory returns the current directory. It checks no permission.
func (r *Service) Directory(ctx context.Context) (*Directory, error) {
	d, generation := r.directory.Get("")
	if d != nil {
		return d, nil
	}
	err := r.core.View(store.ForAll(ctx), func(tx *store.Tx) (err error) {
		d, err = readDirectory(ctx, tx)
		return err
	})
	if err != nil {
		return nil, err
	}
	r.directory.Put("", d, generation)
	return d, nil
}

func readDirectory(ctx context.Context, tx *store.Tx) (*Directory, error) {
	type row struct {
		org      auth.OrgID
		text     string
		settings records.TopicSettings
	}
	fields := func(r *row) []any { return []any{&r.org, &r.text} }
	hosts, err := store.Collect(ctx, tx, fields, `SELECT org, name FROM org_server_name`)
	if err != nil {
		return nil, errs.While("list host names", err)
	}
	fields = func(r *row) []any {
		return []any{&r.org, &r.settings.Watson, &r.settings.OwnTopics, &r.settings.Hemtjanst}
	}
	orgs, err := store.Collect(ctx, tx, fields, `SELECT id, watson, own_topics, hemtjanst FROM org UNION ALL SELECT id, FALSE, FALSE, FALSE FROM retired_org`)
	if err != nil {
		return nil, errs.While("list organisations", err)
	}
	d := &Directory{Hosts: map[string]auth.OrgID{}, Orgs: map[auth.OrgID]records.TopicSettings{}}
	for _, h := range hosts {
		d.Hosts[h.text] = h.org
	}
	for _, o := range orgs {
		d.Orgs[o.org] = cmp.Or(d.Orgs[o.org], o.settings)
	}
	d.Default, err = records.ReadDefaultOrg(ctx, tx)
	return d, err
}

// maxShadowed is how many shadowed users DefaultOrg lists.
const maxShadowed = 100

// DefaultOrg returns the organisation of user names without a prefix, or "". It also lists
// its users who still need the prefix, because their names begin with an organisation's id.
func (r *Service) DefaultOrg(ctx context.Context, a iam.Actor) (org auth.OrgID, shadowed []string, err error) {
	if err := a.MayAdminister(); err != nil {
		return "", nil, err
	}
	err = r.core.View(store.ForAll(ctx), func(tx *store.Tx) error {
		org, err = records.ReadDefaultOrg(ctx, tx)
		if err != nil {
			return err
		}
		const q = `SELECT name FROM mqtt_user WHERE org = $1 AND substr(name, 7, 1) = '/'
			AND substr(name, 1, 6) IN (SELECT id FROM org UNION SELECT id FROM retired_org) ORDER BY name LIMIT $2`
		shadowed, err = store.Column[string](ctx, tx, q, org, maxShadowed)
		return errs.While("list shadowed users", err)
	})
	return org, shadowed, err
}

// SetDefaultOrg chooses the organisation of user names without a prefix; "" unsets it.
// Clients that are connected stay connected.
func (r *Service) SetDefaultOrg(ctx context.Context, a iam.Actor, org auth.OrgID) error {
	if err := a.MayAdminister(); err != nil {
		return err
	}
	return r.core.Change(store.ForAll(ctx), a, func(tx *store.Tx) (iam.Effect, error) {
		before, err := records.ReadDefaultOrg(ctx, tx)
		if err != nil {
			return iam.Effect{}, err
		}
		if org != "" {
			if _, err := records.ReadOrg(ctx, tx, org); err != nil {
				return iam.Effect{}, err
			}
		}
		e := iam.Effect{Action: "server.default-org", Target: string(org), Names: true, Detail: map[string]any{"before": string(before)}}
		res, err := tx.ExecContext(ctx, `UPDATE installation SET default_org = $1`, org)
		return e, store.Found(res, err, errs.E(errs.Conflict, "the installation is not set up yet"))
	})
}
