package alarm

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/base/safetext"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/devices"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/notify/alert"
)

const (
	maxAudience = 10  // names that are listed
	maxCompared = 100 // devices of a rule that are compared with the contacts' groups and conditions
)

// An Audience says which contacts a rule currently notifies.
type Audience struct {
	// Told describes the first few, as in "night-shift after 15m". The last entry counts the others.
	Told []string
	// Warning says that the rule reaches nobody, or that a contact which it names gets nothing.
	Warning string
}

// AudienceOf returns the audience of a rule that need not be complete or saved.
func (s *Service) AudienceOf(ctx context.Context, a iam.Actor, org auth.OrgID, r Rule) (Audience, error) {
	if err := s.Access.May(ctx, a, org, rbac.AlertRead, rbac.WholeOrg); err != nil {
		return Audience{}, err
	}
	r.Severity, r.Where = cmp.Or(r.Severity, alert.Medium), "" // the condition has not been checked
	all := []Rule{r}
	err := s.addAudiences(ctx, a, org, all)
	return all[0].Audience, err
}

// ReachesSomebody reports whether an organisation has a rule whose alarms notify at least one contact.
func (s *Service) ReachesSomebody(ctx context.Context, a iam.Actor, org auth.OrgID) (bool, error) {
	if err := s.Access.May(ctx, a, org, rbac.AlertRead, rbac.WholeOrg); err != nil {
		return false, err
	}
	ctx = iam.ForOrg(ctx, org)
	rules, err := s.rules(ctx, org)
	if err != nil {
		return false, err
	}
	err = s.addAudiences(ctx, a, org, rules)
	return slices.ContainsFunc(rules, func(r Rule) bool { return len(r.Audience.Told) > 0 }), err
}

func (s *Service) addAudiences(ctx context.Context, a iam.Actor, org auth.OrgID, rules []Rule) error {
	ctx = iam.ForOrg(ctx, org)
	contacts, err := s.recipients(ctx, org)
	if err != nil {
		return err
	}
	if contacts, err = s.Alerts.LabelledFor(ctx, a, org, contacts); err != nil {
		return err
	}
	scoped := slices.ContainsFunc(contacts, (*alert.Recipient).Scoped)
	for i := range rules {
		var covered []*devices.Facts
		if scoped {
			if covered, err = s.fewDevices(ctx, org, &rules[i]); err != nil {
				return err
			}
		}
		rules[i].Audience = rules[i].audience(contacts, covered)
	}
	return nil
}

// fewDevices returns the devices of a rule for one device, or for a small group or condition. For other rules it returns none.
func (s *Service) fewDevices(ctx context.Context, org auth.OrgID, r *Rule) (all []*devices.Facts, err error) {
	var sources []string
	if r.Source != "" {
		sources = append(sources, r.Source)
	} else if r.hasMembers() {
		members, _, err := s.members(ctx, org, r)
		if err != nil || members.Within[0].MaxLen() > maxCompared {
			return nil, err
		}
		for source := range members.Within[0].All() {
			if r.selects(source, members) {
				sources = append(sources, source)
			}
		}
	}
	facts, err := devices.ReadFacts(ctx, s.DB, org, sources...)
	for _, source := range sources {
		all = append(all, facts[source])
	}
	return all, err
}

// audience returns the rule's Audience among contacts. covered is the result of fewDevices.
func (r *Rule) audience(contacts []*alert.Recipient, covered []*devices.Facts) (x Audience) {
	var told []plan
	var warnings []string
	for _, c := range contacts {
		p := r.planFor(c, r.Severity)
		hears := func(device *devices.Facts) bool { return c.Excludes(device) == "" }
		if p.reason == "" && len(covered) > 0 && !slices.ContainsFunc(covered, hears) {
			p.reason = "it hears of none of the rule's devices"
		}
		if p.reason == "" {
			told = append(told, p)
		} else if p.named {
			warnings = append(warnings, "the contact "+safetext.Quote(c.Label)+" gets nothing: "+p.reason)
		}
	}
	for _, name := range r.contacts() {
		if !hasName(contacts, name) {
			warnings = append(warnings, "the contact "+safetext.Quote(name)+" does not exist")
		}
	}
	if len(told) == 0 {
		warnings = slices.Insert(warnings, 0, "the rule reaches nobody, because no contact gets its alarms")
	}
	x.Warning = strings.Join(warnings, "; ")
	slices.SortStableFunc(told, func(p, q plan) int { return cmp.Compare(p.waits[0], q.waits[0]) })
	for _, p := range told[:min(len(told), maxAudience)] {
		x.Told = append(x.Told, p.String())
	}
	if more := len(told) - maxAudience; more > 0 {
		x.Told = append(x.Told, fmt.Sprintf("and %d more", more))
	}
	return x
}

func (p plan) String() string {
	text := p.Label
	if p.waits[0] > 0 {
		text += " after " + FormatDuration(p.waits[0])
	}
	switch {
	case p.Scoped() && p.Hours != "":
		text += " (for its devices, in its hours)"
	case p.Scoped():
		text += " (for its devices)"
	case p.Hours != "":
		text += " (in its hours)"
	}
	return text
}
