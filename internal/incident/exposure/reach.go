// Package exposure works out what a credential could do and what it did: rights from the
// registry's ledger, changes from the audit record, connections and topics from the
// activity log. It follows the credentials that were created or replaced with it.
//
// Where the records leave doubt it reports more, and it says where they have gaps.
package exposure

import (
	"cmp"
	"context"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/timeset"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/access"
	"github.com/keepmq/keepmq/internal/iam/ledger"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/incident/accesslog"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/quota/fairqueue"
	"github.com/keepmq/keepmq/internal/storage/audit"
)

// DefaultPeriod is how far back a query goes if it has no start time.
const DefaultPeriod = 24 * time.Hour

// The bounds of an answer. Gaps says when one was reached.
const (
	maxDetailed = 1000   // credentials
	maxListed   = 20_000 // rights; and as many sources and topics
	maxTimeline = 1000
)

// A Reach is what a credential could do and did during a period.
type Reach struct {
	Credential string     `json:"credential"`
	Since      time.Time  `json:"since"`
	Until      time.Time  `json:"until"`
	Orgs       []OrgReach `json:"orgs"`
}

// An OrgReach is the part of a Reach in one organisation.
type OrgReach struct {
	Org         auth.OrgID `json:"org" doc:"Empty for the installation itself."`
	Withheld    bool       `json:"withheld,omitempty" doc:"Only the totals are shown; the details belong to the organisation."`
	Derived     int64      `json:"derived" doc:"How many credentials were made with it, directly or not."`
	Connections int64      `json:"connections"`
	Changes     int64      `json:"changes"`
	Credentials []Exposure `json:"credentials,omitempty" doc:"The credential, then those made with it."`
	Timeline    []Moment   `json:"timeline,omitempty" doc:"Audit records by or about these credentials."`
	Gaps        []string   `json:"gaps,omitempty" doc:"What the answer is missing, and why."`
}

// An Exposure is what one credential could do and did from the time it was exposed.
type Exposure struct {
	Credential string         `json:"credential"`
	Since      time.Time      `json:"since"`
	MadeBy     string         `json:"made_by,omitempty"`
	MadeWith   string         `json:"made_with,omitempty" doc:"The audit action."`
	Could      []ledger.Right `json:"could,omitempty"`
	Sources    []Origin       `json:"sources,omitempty"`
	Did        []Deed         `json:"did,omitempty"`
	Plant      []PlantSource  `json:"plant,omitempty" doc:"Of an edge device: the machines in its stored configurations."`
}

// An Origin is an address that a credential was used from, with one token or certificate.
type Origin struct {
	Address     string    `json:"address"`
	Proof       string    `json:"proof,omitempty"`
	Connections int64     `json:"connections" doc:"MQTT connections; 0 if it only made HTTP requests."`
	Open        int64     `json:"open"`
	Sent        int64     `json:"sent" doc:"Messages, over the whole life of the connections that have ended."`
	Received    int64     `json:"received"`
	First       time.Time `json:"first"`
	Last        time.Time `json:"last"`
}

// A Deed is one thing that was done from one address.
type Deed struct {
	Action  string    `json:"action" doc:"publish, subscribe, request (what is a permission) or change (what is an audit action)."`
	What    string    `json:"what"`
	Address string    `json:"address"`
	Count   int64     `json:"count,omitempty" doc:"Of changes only."`
	First   time.Time `json:"first"`
	Last    time.Time `json:"last" doc:"For a topic, when the last connection that used it ended."`
}

// A Moment is one line of a timeline.
type Moment struct {
	Time    time.Time `json:"time"`
	Kind    string    `json:"kind" doc:"The audit action, or the kind of an incident's entry."`
	Who     string    `json:"who"`
	Text    string    `json:"text"`
	Address string    `json:"address,omitempty"`
}

// A Service answers questions about reach. All exported fields but Plant are required.
type Service struct {
	Access   access.Checker
	Ledger   *ledger.Service
	Audit    *audit.Log
	Activity *accesslog.Log
	Now      func() time.Time
	// Opens maps each audit action to the kind of inbound or outbound access that it creates: see resource.ActionKinds.
	Opens map[string]string
	// Plant returns the sources in the stored configurations of an edge device.
	Plant func(ctx context.Context, org auth.OrgID, typ, id string) ([]PlantSource, error)

	finding fairqueue.Queue
}

// May checks that the actor may investigate in org or, if org is "", across organisations.
func (s *Service) May(ctx context.Context, a iam.Actor, org auth.OrgID) error {
	if org == "" {
		return a.MayAdminister()
	}
	return s.Access.May(ctx, a, org, rbac.AuditRead, rbac.WholeOrg)
}

// Period completes and checks the period of a question. Either time may be zero.
func (s *Service) Period(since, until time.Time) (timeset.Period, error) {
	now := s.Now()
	p := timeset.Period{Until: timeset.Earlier(cmp.Or(until, now), now).UTC().Truncate(time.Microsecond)}
	p.From = cmp.Or(since, p.Until.Add(-DefaultPeriod)).UTC().Truncate(time.Microsecond)
	if !p.From.Before(p.Until) || p.From.Year() < 1970 {
		return p, errs.E(errs.Invalid, "since must be after 1970 and before %s; check the time zone", p.Until.Format(time.RFC3339))
	}
	return p, nil
}

// Explain returns the reach of a credential in org or, if org is "", the reach of a person in all organisations.
// For organisations whose audit record the actor may not read, it returns only totals.
func (s *Service) Explain(ctx context.Context, a iam.Actor, org auth.OrgID, credential string, since, until time.Time) (Reach, error) {
	if err := s.May(ctx, a, org); err != nil {
		return Reach{}, err
	}
	during, err := s.Period(since, until)
	if err != nil {
		return Reach{}, err
	}
	who, err := s.Ledger.FindCredential(ctx, org, credential)
	if err != nil {
		return Reach{}, err
	}
	return s.Find(ctx, org, Name(who), during, func(other auth.OrgID) bool { return s.May(ctx, a, other) == nil })
}

// Find is Explain for a caller that has checked permission. shown says which organisations
// other than org get details; nil is none.
func (s *Service) Find(ctx context.Context, org auth.OrgID, credential string, during timeset.Period, shown func(auth.OrgID) bool) (Reach, error) {
	r := Reach{Credential: credential, Since: during.From, Until: during.Until}
	release, err := s.finding.Take(ctx, org)
	if err != nil {
		return r, err
	}
	defer release()
	all, err := s.Follow(ctx, org, credential, during)
	if err != nil {
		return r, err
	}
	for _, l := range all {
		if l.Org != "" {
			if err := s.complete(ctx, l, during); err != nil {
				return r, err
			}
		}
		o := l.result()
		if o.Org != org && (shown == nil || !shown(o.Org)) {
			o.Withheld, o.Credentials, o.Timeline, o.Gaps = true, nil, nil, nil
		}
		r.Orgs = append(r.Orgs, o)
	}
	return r, nil
}

// complete adds rights, connections and topics to a lineage.
func (s *Service) complete(ctx context.Context, l *Lineage, during timeset.Period) error {
	room := maxListed
	for i := range min(len(l.Credentials), maxDetailed) {
		x := &l.Credentials[i]
		who, ok := Principal(l.Org, x.Credential)
		if !ok {
			continue
		}
		rights, err := s.Ledger.PastRights(ctx, who, timeset.Period{From: x.Since, Until: during.Until})
		if err != nil {
			return err
		}
		if len(rights) > room { // permissions sort last, and matter most
			l.gap("Only %d rights are listed.", maxListed)
			rights = rights[len(rights)-room:]
		}
		x.Could, room = rights, room-len(rights)
	}
	if len(l.Credentials) > 0 { // only the first was stolen with its device; the others were made elsewhere
		plant, err := s.PlantOf(ctx, l.Org, l.Credentials[0].Credential)
		if err != nil {
			return err
		}
		l.Credentials[0].Plant = plant
	}
	t := newTally(l, during)
	activityFrom, err := s.Activity.Read(ctx, l.Org, during.From, t.add)
	if err != nil {
		return err
	}
	t.endAll(t.until, true)
	rightsFrom, err := s.Ledger.RightsKnownSince(ctx, l.Org)
	if err != nil {
		return err
	}
	auditFrom, err := s.Audit.PrunedBefore(ctx, l.Org)
	missing := func(what string, before time.Time) {
		if before.After(during.From) {
			l.gap("%s before %s are not on record.", what, before.Format(time.RFC3339))
		}
	}
	missing("Rights", rightsFrom)
	missing("Connections and topics", timeset.Later(activityFrom, rightsFrom)) // both records began together
	missing("Changes", auditFrom)
	return err
}

// Name returns how a principal is called in answers. Gateways are devices here, as in the
// targets of audit records.
func Name(p auth.Principal) string {
	if p.Kind == auth.Gateway {
		p.Kind = auth.Device
	}
	return p.Kind.String() + ":" + p.ID
}

// Principal is the inverse of Name. It reports false for a credential that cannot connect, such
// as an invitation.
func Principal(org auth.OrgID, name string) (auth.Principal, bool) {
	p, err := records.ParseWho(name)
	p.Org = org
	return p, err == nil
}
