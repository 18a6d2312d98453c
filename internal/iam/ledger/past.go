package ledger

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/base/nameset"
	"github.com/keepmq/keepmq/internal/base/timeset"
	"github.com/keepmq/keepmq/internal/iam/access"
	"github.com/keepmq/keepmq/internal/iam/profile"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/mapping"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// The actions of a Right.
const (
	Receive = "receive" // messages on a topic filter
	Publish = "publish"
	Use     = "use" // a permission
)

// A Right is one thing that somebody was allowed to do, and when.
type Right struct {
	Action string      `json:"action" doc:"receive or publish for a topic filter, use for a permission."`
	What   string      `json:"what"`
	Except []string    `json:"except,omitempty" doc:"Topic filters that deny rules took out again."`
	Groups []string    `json:"groups,omitempty" doc:"The resource groups that a permission was limited to."`
	When   timeset.Set `json:"when"`
}

// PastRights returns what p was allowed to do in its organisation during a period, from any
// address and with any valid token or certificate. It checks no permission.
func (r *Service) PastRights(ctx context.Context, p auth.Principal, during timeset.Period) ([]Right, error) {
	x := &replay{ctx: store.ForAll(ctx), who: p, during: during} // locks of the installation count too
	err := r.core.View(x.ctx, func(tx *store.Tx) error {
		x.tx, x.err, x.cache, x.found = tx, nil, map[scope][]fact{}, map[string]Right{}
		x.run()
		return x.err
	})
	all := make([]Right, 0, len(x.found))
	for _, k := range slices.Sorted(maps.Keys(x.found)) {
		all = append(all, x.found[k])
	}
	return all, err
}

// A fact is a stored fact, cut to the period in question.
type fact struct {
	value
	name string
	when timeset.Set
}

// A replay works out rights from facts. After the first error it reads nothing more.
type replay struct {
	ctx    context.Context
	tx     *store.Tx
	who    auth.Principal
	during timeset.Period
	cache  map[scope][]fact
	found  map[string]Right
	err    error
}

func (x *replay) facts(s scope) []fact {
	all, ok := x.cache[s]
	if ok || x.err != nil {
		return all
	}
	q := s.where()
	q.And("(ended_at = 0 OR ended_at > %s)", x.during.From.UnixMicro())
	query := `SELECT name, began_at, ended_at, value FROM rights_fact WHERE ` + strings.Join(q.Where, " AND ")
	all, x.err = store.List(x.ctx, x.tx, func(f *fact, row store.Scanner) error {
		var began, ended int64
		var text []byte
		if err := row.Scan(&f.name, &began, &ended, &text); err != nil {
			return err
		}
		err := json.Unmarshal(text, &f.value)
		until := x.during.Until.UnixMicro()
		until = min(until, cmp.Or(ended, until), cmp.Or(f.Until, until))
		f.when = timeset.Between(timeset.Later(store.FromMicros(began), x.during.From), store.FromMicros(until))
		return err
	}, query, q.Args...)
	x.cache[s] = all
	return all
}

// locked returns when "kind:id" was locked out.
func (x *replay) locked(who string) (when timeset.Set) {
	target := records.LockPrincipal + " " + who
	scopes := []scope{{org: x.who.Org, kind: lockFact, parent: target}}
	switch kind, id, _ := strings.Cut(who, ":"); kind {
	case "person":
		scopes = append(scopes, scope{kind: lockFact, parent: target})
	case "device", "gateway":
		typ, _, _ := strings.Cut(id, ":")
		scopes = append(scopes, scope{org: x.who.Org, kind: lockFact, parent: records.LockType + " " + typ})
	}
	for _, s := range scopes {
		for _, f := range x.facts(s) {
			when = when.Union(f.when)
		}
	}
	return when
}

func (x *replay) run() {
	p := x.who
	if p.Kind == auth.Gateway {
		p.Kind = auth.Device
	}
	for _, f := range x.facts(scope{org: p.Org, kind: p.Kind.String(), name: p.ID}) {
		who := p
		if f.Gateway {
			who.Kind = auth.Gateway
		}
		when := f.when.Without(x.locked(who.Kind.String() + ":" + who.ID))
		for _, org := range x.facts(scope{org: p.Org, kind: orgFact}) {
			// People can still manage a disabled organisation.
			if both := when.Intersect(org.when); len(both) > 0 && !f.Disabled && (!org.Disabled || p.Kind == auth.Person) {
				x.state(who, org.value, f.value, both)
			}
		}
	}
}

// state adds the rights for a period in which neither the principal nor its organisation changed. Rights over
// other devices are purely additive, so each device is handled separately.
func (x *replay) state(who auth.Principal, org, v value, when timeset.Set) {
	id := profile.Identity{Ref: auth.Ref{Principal: who, Client: (&access.Account{Principal: who}).UsualClient()},
		Role: v.Role, Clients: v.Clients, Home: profile.HomeOptions{Prefix: org.Prefix, V0: org.V0}}
	if who.Kind == auth.Device || who.Kind == auth.Gateway {
		id.Patterns = x.rules(org)
	}
	id.Topics = x.table(org)
	switch who.Kind {
	case auth.Device:
		x.topics(org, id, when)
	case auth.Gateway:
		x.topics(org, id, when)
		if v.Registers {
			x.add(Right{Action: Use, What: "device:register", When: when})
		}
		for _, d := range x.facts(scope{org: who.Org, kind: deviceFact, parent: who.ID}) {
			if !d.Disabled {
				id.Attached = []string{d.name}
				x.topics(org, id, when.Intersect(d.when).Without(x.locked("device:"+d.name)))
			}
		}
	case auth.User:
		id.Patterns, id.Rules = x.rules(org), x.rules(v)
		x.topics(org, id, when)
		for _, id.Ref.Client = range v.Clients {
			x.topics(org, id, when)
		}
	default:
		x.within(v.rights(), v.Maker, records.MaxMakers, when, func(held rbac.Held, when timeset.Set) { x.holder(org, id, held, when) })
	}
}

// within calls use with an API key's rights as limited by the rights of its maker, and of that maker's maker. It
// does so for each period in which none of them changed. depth is how many more keys the chain may have.
func (x *replay) within(held rbac.Held, maker string, depth int, when timeset.Set, use func(rbac.Held, timeset.Set)) {
	if len(when) == 0 || len(held) == 0 || depth == 0 && strings.HasPrefix(maker, applicationFact) {
		return
	}
	if maker == "" {
		use(held, when)
		return
	}
	kind, name, _ := strings.Cut(maker, ":")
	for _, f := range x.facts(scope{org: x.who.Org, kind: kind, name: name}) {
		if !f.Disabled {
			x.within(f.rights().Within(held[0]), f.Maker, depth-1, when.Intersect(f.when).Without(x.locked(maker)), use)
		}
	}
}

func (x *replay) rules(v value) []auth.Rule {
	rules, err := access.StoredRules(v.Rules)
	if x.err == nil {
		x.err = err
	}
	return rules
}

func (x *replay) table(org value) *mapping.Table {
	s := org.settings()
	table, err := mapping.TableSpec{Watson: s.Watson, OwnTopics: s.OwnTopics, Standard: org.Standard, Types: org.Types}.Table()
	if x.err == nil {
		x.err = err
	}
	return table
}

// holder adds the rights of an API key or a person.
func (x *replay) holder(org value, id profile.Identity, held rbac.Held, when timeset.Set) {
	for _, rights := range held {
		id.Parts = append(id.Parts, profile.Part{Rights: rights})
		var groups []string
		if rights.Limited {
			if groups = rights.Groups; len(groups) == 0 {
				groups = []string{"(none)"}
			}
		}
		for _, name := range rights.Set.Names() {
			x.add(Right{Action: Use, What: name, Groups: groups, When: when})
		}
		for _, group := range groups {
			for _, d := range x.members(group) {
				one := id
				one.Parts = []profile.Part{{Rights: rights, Devices: nameset.Union{nameset.Of(d.name)}}}
				x.topics(org, one, when.Intersect(d.when))
			}
		}
	}
	x.topics(org, id, when)
}

// members returns which devices were in a resource group when.
func (x *replay) members(group string) []fact {
	org := x.who.Org
	if typ, id, ok := records.GatewayOf(org, group); ok {
		gateway := typ + ":" + id
		return slices.Concat(x.facts(scope{org: org, kind: deviceFact, name: gateway}), x.facts(scope{org: org, kind: deviceFact, parent: gateway}))
	}
	return x.facts(scope{org: org, kind: groupFact, parent: group})
}

// topics adds the topic rights that the broker would have granted. The last matching rule decides, so a rule
// allows every topic that it matches, except those that later rules deny.
func (x *replay) topics(org value, id profile.Identity, when timeset.Set) {
	if org.Disabled || len(when) == 0 {
		return
	}
	if org.AnyClient {
		id.Patterns, id.Rules = profile.ForAnyClient(id.Patterns), profile.ForAnyClient(id.Rules)
	}
	g, err := profile.Grant(org.settings(), id)
	if err != nil {
		return // the broker would have refused it too
	}
	for _, action := range []auth.Action{auth.Publish, auth.Receive} {
		rules := g.Rules(action)
		for i, rule := range rules {
			r, void := Right{Action: action.String(), What: rule.Filter.String(), When: when}, rule.Deny
			for _, later := range rules[i+1:] {
				if later.Deny && later.Filter.Overlaps(rule.Filter) {
					r.Except, void = append(r.Except, later.Filter.String()), void || later.Filter.Covers(rule.Filter)
				}
			}
			if !void {
				x.add(r)
			}
		}
	}
}

func (x *replay) add(r Right) {
	k := strings.Join(slices.Concat([]string{r.Action, r.What}, r.Except, r.Groups), "\x00")
	r.When = r.When.Union(x.found[k].When)
	x.found[k] = r
}
