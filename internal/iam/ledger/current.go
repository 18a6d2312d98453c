package ledger

import (
	"cmp"
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam/access"
	"github.com/keepmq/keepmq/internal/iam/profile"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/mapping"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// A value is the stored content of a fact. Each kind of fact uses some of the fields.
type value struct {
	Disabled  bool     `json:"disabled,omitempty"`
	Until     int64    `json:"until,omitempty"` // when it runs out by itself
	Gateway   bool     `json:"gateway,omitempty"`
	Registers bool     `json:"registers,omitempty"`
	Profile   string   `json:"profile,omitempty"` // of an organisation: the one whose first settings it has, if there is one
	Prefix    bool     `json:"prefix,omitempty"`
	V0        bool     `json:"v0,omitempty"`
	Rules     string   `json:"rules,omitempty"`
	Role      string   `json:"role,omitempty"`
	Clients   []string `json:"clients,omitempty"`
	Parts     []part   `json:"parts,omitempty"`
	Maker     string   `json:"maker,omitempty"` // of an API key, which can do no more than its maker

	AnyClient bool `json:"any_client,omitempty"` // of an organisation

	Types records.TypeMappings `json:"types,omitempty"` // of an organisation: those that have a mapping

	Settings profile.Settings `json:"settings,omitzero"`  // of an organisation without a Profile
	Standard []string         `json:"standard,omitempty"` // of an organisation: see mapping.TableSpec
}

// A part is a rbac.Rights with the permissions by name.
type part struct {
	Set     string   `json:"set"`
	Limited bool     `json:"limited,omitempty"`
	Groups  []string `json:"groups,omitempty"`
}

// These queries select the name, parent and value of the current facts of the organisation $1.
const (
	deviceRows = `type || ':' || id, CASE WHEN gateway_id = '' THEN '' ELSE gateway_type || ':' || gateway_id END,
		CASE WHEN disabled THEN '{"disabled":true}' WHEN class <> 'Gateway' THEN '{}'
			WHEN registers THEN '{"gateway":true,"registers":true}' ELSE '{"gateway":true}' END FROM device WHERE org = $1`
	groupRows = `type || ':' || device, group_id, '{}' FROM resource_group_device WHERE org = $1`
	lockRows  = `id, kind || ' ' || target, '{"until":' || expires_at || '}' FROM lockout WHERE org = $1 AND kind IN ('principal', 'type')`
)

// namesOf lists the facts of the kinds that are read one at a time.
var namesOf = map[string]string{
	userFact:        `SELECT name FROM mqtt_user WHERE org = $1`,
	applicationFact: `SELECT key FROM application WHERE org = $1`,
	serviceFact:     `SELECT id FROM service_account WHERE org = $1`,
	personFact:      `SELECT person FROM member WHERE org = $1 UNION SELECT person FROM support_access WHERE org = $1`,
}

// facts runs a query for name, parent and value.
func facts(ctx context.Context, tx *store.Tx, q string, args ...any) (map[key]string, error) {
	all := map[key]string{}
	err := store.Each(ctx, tx, func(rows *sql.Rows) error {
		var k key
		var v string
		err := rows.Scan(&k.name, &k.parent, &v)
		all[k] = v
		return err
	}, q, args...)
	return all, err
}

// current returns the facts of a scope as the registry's tables have them.
func (w writer) current(ctx context.Context, s scope) (map[key]string, error) {
	if q, ok := namesOf[s.kind]; ok && s.name == "" {
		names, err := store.Column[string](ctx, w.tx, q, s.org)
		all := map[key]string{}
		for i := 0; i < len(names) && err == nil; i++ {
			var one map[key]string
			one, err = w.current(ctx, scope{org: s.org, kind: s.kind, name: names[i]})
			maps.Copy(all, one)
		}
		return all, err
	}
	typ, id, _ := strings.Cut(s.name, ":")
	var v value
	var err error
	switch s.kind {
	case deviceFact:
		return facts(ctx, w.tx, `SELECT `+deviceRows+` AND type = $2 AND id = $3`, s.org, typ, id)
	case lockFact:
		return facts(ctx, w.tx, `SELECT `+lockRows, s.org)
	case orgFact:
		v, err = w.organisation(ctx, s.org)
	case userFact:
		const q = `SELECT disabled, rules, role FROM mqtt_user WHERE org = $1 AND name = $2`
		if err = w.tx.QueryRowContext(ctx, q, s.org, s.name).Scan(&v.Disabled, &v.Rules, &v.Role); err == nil {
			v.Clients, err = records.ReadClients(ctx, w.tx, s.org, s.name)
		}
	default:
		v, err = w.holder(ctx, s)
	}
	if errors.Is(err, sql.ErrNoRows) || err != nil && errs.CodeOf(err) == errs.NotFound {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	text, err := json.Marshal(v)
	return map[key]string{{name: s.name}: string(text)}, err
}

// organisation returns the fact about an organisation.
func (w writer) organisation(ctx context.Context, org auth.OrgID) (value, error) {
	o, err := records.ReadOrg(ctx, w.tx, org)
	if err != nil {
		return value{}, err
	}
	v := value{Disabled: o.Disabled, Prefix: o.Home.Prefix, V0: o.Home.V0, AnyClient: o.AnyClient}
	if o.TopicSettings == profile.FirstSettings(o.Profile) {
		v.Profile = o.Profile
	} else {
		v.Settings = o.TopicSettings
	}
	v.Rules, err = store.Value[string](ctx, w.tx, `SELECT rules`+records.FromOrg, org)
	if err != nil {
		return value{}, err
	}
	spec, err := records.ReadTableSpec(ctx, w.tx, org)
	maps.DeleteFunc(spec.Types, func(_ string, m *mapping.Mapping) bool { return m == nil })
	v.Types, v.Standard = spec.Types, slices.Sorted(slices.Values(spec.Standard))
	return v, err
}

// settings returns the settings of an organisation's fact.
func (v value) settings() profile.Settings {
	return cmp.Or(v.Settings, profile.FirstSettings(v.Profile))
}

// holder returns the fact about a person, a service account or an API key.
func (w writer) holder(ctx context.Context, s scope) (v value, err error) {
	held := make(rbac.Held, 1)
	switch s.kind {
	case personFact:
		var m access.Membership
		if m, err = w.access.Membership(ctx, w.tx, s.org, s.name); err == nil && !m.Holds {
			err = sql.ErrNoRows
		}
		held, v.Until = access.RightsIn(m.Parts), store.MicrosOrZero(m.Until)
	case serviceFact:
		var account records.Service
		if account, err = records.ReadService(ctx, w.tx, s.org, s.name); err == nil {
			held[0], err = account.Rights(ctx, w.tx)
		}
		v.Disabled = account.Disabled
	default:
		var app records.Application
		if app, err = records.ReadApplication(ctx, w.tx, s.org, s.name); err == nil {
			held[0], err = app.Own(ctx, w.tx)
		}
		v.Disabled = app.Disabled
		if app.Maker.Kind != auth.System {
			v.Maker = app.Maker.Kind.String() + ":" + app.Maker.ID
		}
	}
	for _, r := range held {
		v.Parts = append(v.Parts, part{r.Set.String(), r.Limited, r.Groups})
	}
	return v, err
}

func (v value) rights() (held rbac.Held) {
	for _, p := range v.Parts {
		held = append(held, rbac.Rights{Set: rbac.Stored(p.Set), Limited: p.Limited, Groups: p.Groups})
	}
	return held
}
