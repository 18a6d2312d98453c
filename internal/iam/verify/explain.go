package verify

import (
	"context"
	"database/sql"
	"errors"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/access"
	"github.com/keepmq/keepmq/internal/iam/profile"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/refusals"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/refusal"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// A Question asks whether somebody may do something with a topic.
type Question struct {
	Org    auth.OrgID
	Who    auth.Principal // Org is not looked at
	Client string         // its client identifier; empty: one that it may have
	Action auth.Action
	Topic  string // as the client names it; to subscribe: a filter
}

// An Explanation answers a Question.
type Explanation struct {
	Allowed bool
	Topic   string // of the organisation, for the one that the client names
	Rule    string // that decided; empty: none does
	Source  string // where the rule comes from
	Reason  string // in words
}

// Explain says whether somebody may publish on, subscribe to or receive a topic,
// and by which rule, as it is now. It changes nothing and lets nobody in.
func (r *Service) Explain(ctx context.Context, a iam.Actor, q Question) (Explanation, error) {
	ctx, _, err := r.access.Permit(ctx, a, q.Org, rbac.Explain, rbac.WholeOrg)
	if err != nil {
		return Explanation{}, err
	}
	q.Who.Org = q.Org
	acc, err := r.someone(ctx, q.Who)
	if err != nil {
		return Explanation{}, err
	}
	return r.explain(ctx, acc, q)
}

// someone returns the account of a principal, with no proof asked for.
func (r *Service) someone(ctx context.Context, p auth.Principal) (*access.Account, error) {
	missing := errs.E(errs.NotFound, "%s %q not found", p.Kind, iam.Clip(p.ID))
	if p.Kind == auth.Person {
		var acc *access.Account
		err := r.core.View(iam.ForOrg(ctx, p.Org), func(tx *store.Tx) error {
			o, err := records.ReadOrg(ctx, tx, p.Org)
			if err != nil {
				return err
			}
			held, err := r.access.Membership(ctx, tx, p.Org, p.ID)
			if err != nil {
				return err
			}
			if !held.Holds {
				return missing
			}
			acc = &access.Account{Principal: p, Settings: o.TopicSettings, Disabled: o.Disabled, Home: o.Home, Parts: held.Parts}
			return nil
		})
		if err != nil {
			return nil, err
		}
		return acc, r.access.AddTopics(ctx, acc)
	}
	acc, err := r.access.Account(ctx, p, func(*access.Account) bool { return true })
	if errors.Is(err, refusals.ErrNobody) {
		return nil, missing
	}
	return acc, iam.Outage.Wrap(err)
}

func (r *Service) explain(ctx context.Context, acc *access.Account, q Question) (Explanation, error) {
	client := q.Client
	if client == "" {
		client = acc.UsualClient()
	}
	ref := auth.Ref{Principal: acc.Principal, Client: client}
	g, err := r.grantAnywhere(ctx, acc, ref)
	if err != nil {
		if !cannotConnect(err) {
			return Explanation{}, err
		}
		return Explanation{Reason: "it cannot connect: " + why(err)}, nil
	}
	e, d, err := decide(g, q)
	if err != nil {
		return e, err
	}
	id := acc.Identity(ref)
	id.Parts, err = r.access.WithDevices(ctx, acc.Principal.Org, id.Parts)
	if err != nil {
		return Explanation{}, err
	}
	switch e.Allowed = d.Allowed; {
	case q.Action == auth.Publish && auth.ServerOnly(e.Topic):
		e.Reason = "this statistic belongs to the server, so no rule can allow this"
	case d.Unserved != "":
		e.Reason = d.Unserved
	case d.ByDevice:
		e.Source = profile.Why(acc.Settings, id, e.Topic, d)
		e.Reason = "allowed by " + e.Source
	case d.Rule.Filter.String() == "":
		e.Reason = profile.WhyNoRule(acc.Settings, id, e.Topic)
	default:
		e.Rule = records.DescribeRules([]records.Rule{{Action: d.Rule.ActionName(), Filter: d.Rule.Filter.String(), Deny: d.Rule.Deny}})[0]
		e.Source = profile.Why(acc.Settings, id, e.Topic, d)
		e.Reason = map[bool]string{true: "allowed by ", false: "refused by "}[d.Allowed] + e.Source
	}
	if note := profile.WhoseShadows(id, e.Topic); note != "" && d.Allowed {
		e.Reason += "; " + note
		return e, nil
	}
	if n, err := topic.ParseName(e.Topic); err == nil && q.Action == auth.Publish && d.Allowed && g.Guarded(n) {
		e.Reason += "; the payload is checked too, so that nobody can claim another user's device"
	}
	return e, nil
}

// decide asks a grant.
func decide(g *auth.Grant, q Question) (e Explanation, d auth.Decision, err error) {
	if q.Action == auth.Subscribe {
		f, err := topic.ParseFilter(q.Topic)
		if err == nil {
			f, err = g.ResolveFilter(f)
		}
		if err != nil {
			return e, d, errs.E(errs.Invalid, "topic: %s", errs.Message(err))
		}
		return Explanation{Topic: f.String()}, g.DecideFilter(f), nil
	}
	n, err := topic.ParseName(q.Topic)
	// What is received may be named as the organisation does.
	if err == nil && (q.Action == auth.Publish || g.Present(n) == n.String()) {
		n, err = g.Resolve(n)
	}
	if err != nil {
		return e, d, errs.E(errs.Invalid, "topic: %s", errs.Message(err))
	}
	return Explanation{Topic: n.String()}, g.Decide(q.Action, n), nil
}

// A Reader is somebody who may receive a topic.
type Reader struct {
	Who    auth.Principal
	Client string // with this client identifier
	Source string // where the rule comes from
}

// ReadersPerPage is how many are looked at for one page of readers.
const ReadersPerPage = 1000

// Readers lists who may receive the organisation's topic: first API keys, then
// people, MQTT users, and the device and its gateway if one stands in the topic. A
// page may be short, or empty, and not the last: most of those looked at may not.
func (r *Service) Readers(ctx context.Context, a iam.Actor, org auth.OrgID, name string, p iam.Page) ([]Reader, string, error) {
	ctx, _, err := r.access.Permit(ctx, a, org, rbac.Explain, rbac.WholeOrg)
	if err != nil {
		return nil, "", err
	}
	if _, err := topic.ParseName(name); err != nil {
		return nil, "", errs.E(errs.Invalid, "topic: %s", errs.Message(err))
	}
	key, err := p.Position("readers", 2)
	if err != nil {
		return nil, "", err
	}
	all, err := r.candidates(ctx, org, name, key[0], key[1])
	if err != nil {
		return nil, "", err
	}
	next := ""
	if len(all) > ReadersPerPage {
		all = all[:ReadersPerPage]
		last := all[len(all)-1]
		next = iam.Cursor("readers", string('0'+byte(last.Kind)), last.ID)
	}
	readers := []Reader{}
	for _, who := range all {
		acc, err := r.someone(ctx, who)
		if errs.CodeOf(err) == errs.NotFound && err != nil {
			continue // gone, or not a member at present
		}
		if err != nil {
			return nil, "", err
		}
		found, err := r.reads(ctx, acc, name)
		if err != nil {
			return nil, "", err
		}
		if found != nil {
			readers = append(readers, *found)
		}
	}
	return readers, next, nil
}

// reads returns acc as a reader of the organisation's topic, if it is one with any
// client identifier of its own.
func (r *Service) reads(ctx context.Context, acc *access.Account, name string) (*Reader, error) {
	clients := []string{acc.UsualClient()}
	if acc.Principal.Kind == auth.User && len(acc.Clients) > 1 {
		clients = acc.Clients
	}
	if acc.AnyClient {
		clients = slices.Concat(clients, strings.Split(name, "/"))
	}
	for _, client := range clients {
		e, err := r.explain(ctx, acc, Question{Org: acc.Principal.Org, Who: acc.Principal, Client: client, Action: auth.Receive, Topic: name})
		if err != nil {
			return nil, err
		}
		if e.Allowed {
			return &Reader{Who: acc.Principal, Client: client, Source: e.Source}, nil
		}
	}
	return nil, nil
}

// candidates returns who may receive a topic at all, behind the position (kind, id).
func (r *Service) candidates(ctx context.Context, org auth.OrgID, name, kind, id string) ([]auth.Principal, error) {
	var all []auth.Principal
	err := r.core.View(iam.ForOrg(ctx, org), func(tx *store.Tx) error {
		all = nil
		if _, err := records.ReadOrg(ctx, tx, org); err != nil {
			return err
		}
		for _, of := range []struct {
			kind  auth.Kind
			query string
		}{
			{auth.Application, `SELECT key FROM application WHERE org = $1 AND key > $2 ORDER BY key LIMIT $3`},
			{auth.User, `SELECT name FROM mqtt_user WHERE org = $1 AND name > $2 ORDER BY name LIMIT $3`},
			{auth.Person, `SELECT person FROM member WHERE org = $1 AND person > $2 ORDER BY person LIMIT $3`},
		} {
			place := string('0' + byte(of.kind))
			if place < kind || len(all) > ReadersPerPage {
				continue
			}
			after := ""
			if place == kind {
				after = id
			}
			err := store.Each(ctx, tx, func(rows *sql.Rows) error {
				p := auth.Principal{Org: org, Kind: of.kind}
				err := rows.Scan(&p.ID)
				all = append(all, p)
				return err
			}, of.query, org, after, ReadersPerPage+1)
			if err != nil {
				return errs.While("list readers", err)
			}
		}
		if kind != "" {
			return nil
		}
		devices, err := devicesIn(ctx, tx, org, name)
		all = append(devices, all...)
		return err
	})
	return all, err
}

// devicesIn returns the device that stands in a topic, and its gateway.
func devicesIn(ctx context.Context, tx *store.Tx, org auth.OrgID, name string) ([]auth.Principal, error) {
	typ, id, ok := profile.DeviceIn(name)
	if !ok {
		return nil, nil
	}
	d, err := records.ReadDevice(ctx, tx, org, typ, id)
	if err != nil {
		if errs.CodeOf(err) == errs.NotFound {
			err = nil
		}
		return nil, err
	}
	return d.Affected(), nil
}

// Refused returns why something was refused, from the number in the refusal.
func (r *Service) Refused(ctx context.Context, a iam.Actor, org auth.OrgID, id string) (refusal.Refusal, error) {
	_, h, err := r.access.Permit(ctx, a, org, rbac.Explain, rbac.SomeDevices)
	if err != nil {
		return refusal.Refusal{}, err
	}
	found, ok := r.core.Refusals.Find(string(org), strings.TrimSpace(id))
	if ok && h.Limited {
		ok = r.access.MayForClient(ctx, a, org, rbac.Explain, records.ParseLogged(found.Principal)) == nil
	}
	if !ok {
		return refusal.Refusal{}, errs.E(errs.NotFound, "refusal %q not found; refusals are kept only briefly, and not across a restart", iam.Clip(id))
	}
	return r.nameFullQueues(ctx, a, org, []refusal.Refusal{found})[0], nil
}

// RefusedLately lists what was refused to somebody or, with the zero who, to anybody
// of an organisation, the latest first.
func (r *Service) RefusedLately(ctx context.Context, a iam.Actor, org auth.OrgID, who auth.Principal) ([]refusal.Refusal, error) {
	if err := r.access.MayForClient(ctx, a, org, rbac.Explain, who); err != nil {
		return nil, err
	}
	all := r.core.Refusals.List(string(org))
	if who != (auth.Principal{}) {
		all = slices.DeleteFunc(all, func(x refusal.Refusal) bool { return !access.IsAbout(x.Principal, who) })
	}
	return r.nameFullQueues(ctx, a, org, all), nil
}
