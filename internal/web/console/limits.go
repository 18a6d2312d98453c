package console

import (
	"net/http"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/quota"
)

// maxEvents is how many limit events one page shows.
const maxEvents = 100

// A limitsPage shows what an organisation uses of its limits, and who reached them.
type limitsPage struct {
	frame
	said
	Form   []input
	Limits []limitRow
	Events []quota.Event
	Hidden bool // the events are not for this person

	Own     []ownPolicyRow
	OwnForm []input // nil: the person may not see all clients
	Pages   pager   // of Own
}

// A limitRow is one limit.
type limitRow struct {
	Name, About, AtLimit string
	Holds                any
	Set                  bool  // for this organisation, or this device's kind or type
	Used                 int64 // now
	Counted              bool  // otherwise Used says nothing
}

// limits shows the limits of an organisation, those first of which is known what
// is used.
func (s *server) limits(w http.ResponseWriter, r *http.Request, actor iam.Actor, what said) (err error) {
	ctx := r.Context()
	p := limitsPage{said: what}
	if p.frame, err = s.frame(r, actor); err != nil {
		return err
	}
	set, err := s.registry.Limits.OrgLimits(ctx, actor, p.Org.ID)
	if err != nil {
		return err
	}
	used, err := s.Meter.Usage(ctx, p.Org.ID, "")
	if err != nil {
		return err
	}
	if set.HideUsage {
		used = nil
	}
	p.Limits = limitRows(set.Effective(s.base), set.Org, used, func(quota.Limit) bool { return true })
	p.Events, err = s.registry.Limits.LimitEvents(ctx, actor, p.Org.ID, auth.Principal{}, s.Meter.LimitEvents(p.Org.ID))
	if p.Hidden = err != nil; p.Hidden && errs.CodeOf(err) != errs.Denied {
		return err
	}
	p.Events = p.Events[:min(len(p.Events), maxEvents)]
	if err := s.listOwnPolicies(r, actor, &p); err != nil {
		return err
	}
	p.Form = limitForm(r)
	return s.render(w, r, p.status(), "limits.html", p)
}

// limitRows returns those limits that which is true for, first those of which is known
// what is used.
func limitRows(holds, set quota.Limits, used map[quota.Limit]int64, which func(quota.Limit) bool) []limitRow {
	var counted, other []limitRow
	for _, l := range quota.All() {
		if !which(l) {
			continue
		}
		row := limitRow{Name: l.String(), About: l.About(), AtLimit: l.AtLimit(), Holds: holds.Value(l), Set: set.Get(l) != 0}
		if row.Used, row.Counted = used[l]; row.Counted {
			counted = append(counted, row)
		} else {
			other = append(other, row)
		}
	}
	return append(counted, other...)
}

func limitForm(r *http.Request) []input {
	var names []choice
	for _, l := range quota.All() {
		names = append(names, choice{l.String(), l.String()})
	}
	return refill(r,
		input{Name: "limit", Label: "Limit", Choices: names},
		input{Name: "value", Label: "Value", Optional: true, Hint: "Write numbers without separators, and sizes in bytes. Leave this empty to restore the default."},
		input{Name: "type", Label: "Device type", Optional: true,
			Hint: "Enter a type to lower the limit only for its devices. Only a server administrator can change most limits of the whole organisation."},
	)
}

// setLimit sets or resets one limit of an organisation or a device type.
func (s *server) setLimit(r *http.Request, actor iam.Actor, org auth.OrgID) (err error) {
	var value any
	text := posted(r, "value")
	if n, err := typedInt("value", text); err == nil {
		value = int64(n)
	} else if text != "" {
		value = text
	}
	change := map[string]any{posted(r, "limit"): value}
	if typ := posted(r, "type"); typ != "" {
		_, err = s.registry.Limits.SetTypeLimits(r.Context(), actor, org, typ, change)
	} else {
		_, err = s.registry.Limits.SetOrgLimits(r.Context(), actor, org, change)
	}
	return err
}

// A limitEventTable is what the part "limit events" is given.
type limitEventTable struct {
	Events       []quota.Event
	LinksClients bool
}

// LimitEvents prepares events for the part "limit events".
func (f frame) LimitEvents(events []quota.Event) limitEventTable {
	return limitEventTable{Events: events, LinksClients: f.Offers("/clients")}
}
