package exposure

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/timeset"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/audit"
)

// redeems lists the actions in which a new person or device gains access through a credential that another action
// created, such as an invitation. The audit record's detail names that credential, with its kind as the key.
var redeems = map[string]struct{ with, target string }{
	"member.join":      {"invitation", "person"},
	"reset-link.use":   {"reset-link", "person"},
	"enrolment.use":    {"batch", "device"},
	"device.provision": {"authority", "device"},
}

// A Lineage is a credential and all credentials that were created with it in one organisation, with their
// changes. Its Credentials are complete, however many there are.
type Lineage struct {
	OrgReach
	index   map[string]int  // into Credentials
	targets map[string]bool // their ids, as audit records name targets
	kinds   map[string]bool
	latest  []Moment // a ring of the second half of the timeline
	moments int
	deeds   map[deedKey]*Deed
	origins map[deedKey]*Origin
}

type deedKey struct {
	credential            int
	action, what, address string
}

// Follow returns the lineage of a credential in org. With "" it returns that of a person in
// the installation, and then in each of their organisations. It checks no permission.
func (s *Service) Follow(ctx context.Context, org auth.OrgID, credential string, during timeset.Period) ([]*Lineage, error) {
	first, err := s.follow(ctx, org, []Exposure{{Credential: credential, Since: during.From}}, during)
	all := []*Lineage{first}
	if org != "" || err != nil {
		return all, err
	}
	seeds := map[string][]Exposure{}
	for _, x := range first.Credentials {
		if person, ok := strings.CutPrefix(x.Credential, "person:"); ok {
			orgs, err := s.Ledger.PastOrgs(ctx, person, x.Since)
			if err != nil {
				return nil, err
			}
			for _, o := range orgs {
				seeds[o] = append(seeds[o], x)
			}
		}
	}
	for _, o := range slices.Sorted(maps.Keys(seeds)) {
		l, err := s.follow(ctx, auth.OrgID(o), seeds[o], during)
		if err != nil {
			return nil, err
		}
		all = append(all, l)
	}
	return all, nil
}

// follow reads the audit record once, in order, so a credential is known before its own changes.
func (s *Service) follow(ctx context.Context, org auth.OrgID, seeds []Exposure, during timeset.Period) (*Lineage, error) {
	l := &Lineage{OrgReach: OrgReach{Org: org}, index: map[string]int{}, targets: map[string]bool{}, kinds: map[string]bool{},
		deeds: map[deedKey]*Deed{}, origins: map[deedKey]*Origin{}}
	for _, x := range seeds {
		l.expose(x)
	}
	err := s.Audit.Walk(ctx, audit.Scope{Org: org, All: org == "", Operation: org == ""}, during.From, during.Until, func(r *audit.Record) error {
		if x, ok := redeems[r.Action]; ok && l.kinds[x.with] {
			whole, err := s.Audit.Get(ctx, r)
			if err != nil {
				return err
			}
			with := fmt.Sprint(x.with, ":", whole.Detail[x.with])
			if _, ok := l.index[with]; ok {
				l.expose(Exposure{Credential: x.target + ":" + r.Target, Since: r.Time, MadeBy: with, MadeWith: r.Action})
			}
		}
		actor := actorName(r.Actor)
		i, ours := l.index[actor]
		if ours = ours && !r.Time.Before(l.Credentials[i].Since); ours {
			l.Changes++
			l.did(deedKey{i, "change", r.Action, Host(r.Address)}, r.Time, r.Time).Count++
			ways, err := s.opened(ctx, r)
			if err != nil {
				return err
			}
			for _, way := range ways {
				l.expose(Exposure{Credential: way, Since: r.Time, MadeBy: actor, MadeWith: r.Action})
			}
		}
		if ours || l.targets[r.Target] {
			l.note(Moment{r.Time, r.Action, actor, r.Target, Host(r.Address)})
		}
		return nil
	})
	l.Derived = int64(len(l.Credentials) - len(seeds))
	return l, err
}

// ConnectorService is the kind of a service of Watson's API, to which connectors deliver.
const ConnectorService = "connector-service"

// opened returns the access paths, inbound or outbound, that an audit record created, as KIND:ID.
func (s *Service) opened(ctx context.Context, r *audit.Record) ([]string, error) {
	kind, declared := s.Opens[r.Action]
	switch {
	case !declared: // in doubt, somebody must look at it
		return []string{"change:" + r.Action}, nil
	case kind == "":
		return nil, nil
	case !slices.Contains([]string{"backup-key", "tunnel", "alert-emails", ConnectorService}, kind):
		return []string{kind + ":" + r.Target}, nil
	}
	whole, err := s.Audit.Get(ctx, r)
	if err != nil {
		return nil, err
	}
	return openedInDetail(kind, r.Target, whole.Detail), nil
}

// openedInDetail is opened for the kinds whose target does not say enough.
func openedInDetail(kind, target string, detail map[string]any) (ways []string) {
	added, listsAdded := detail["added"].(string)
	switch {
	case kind == "backup-key": // the target does not distinguish this key from one that the owner has set since
		target = fmt.Sprint(detail["recipient"])
	case kind == "tunnel": // the target is its device
		target = fmt.Sprint(detail["tunnel"])
	case kind == ConnectorService && detail["host"] == nil: // a service account, whose actions have the same names
		return nil
	case kind == "alert-emails" && listsAdded: // records before format 13 do not
		for address := range strings.FieldsSeq(added) {
			ways = append(ways, "alert-email:"+address)
		}
		return ways
	}
	return []string{kind + ":" + target}
}

// actorName turns the "kind:org:id" of an audit record into a Name.
func actorName(logged string) string {
	kind, rest, _ := strings.Cut(logged, ":")
	_, id, _ := strings.Cut(rest, ":")
	if kind == "gateway" {
		kind = "device"
	}
	return kind + ":" + id
}

// Host returns an address without its port, if it has one.
func Host(address string) string {
	if strings.Contains(address, ":") {
		if a, err := netip.ParseAddrPort(address); err == nil {
			return a.Addr().Unmap().String()
		}
	}
	return address
}

func (l *Lineage) expose(x Exposure) {
	if _, known := l.index[x.Credential]; !known {
		kind, id, _ := strings.Cut(x.Credential, ":")
		l.index[x.Credential], l.kinds[kind], l.targets[id] = len(l.Credentials), true, true
		l.Credentials = append(l.Credentials, x)
	}
}

// note keeps the first and the last moments.
func (l *Lineage) note(m Moment) {
	const half = maxTimeline / 2
	switch {
	case l.moments < half:
		l.Timeline = append(l.Timeline, m)
	case l.moments < maxTimeline:
		l.latest = append(l.latest, m)
	default:
		l.latest[l.moments%half] = m
	}
	l.moments++
}

// did returns the deed of a key, widened to include first and last.
func (l *Lineage) did(k deedKey, first, last time.Time) *Deed {
	d := l.deeds[k]
	if d == nil {
		k.what, k.address = strings.Clone(k.what), strings.Clone(k.address)
		d = &Deed{Action: k.action, What: k.what, Address: k.address, First: first}
		if k.credential < maxDetailed && len(l.deeds) < maxListed {
			l.deeds[k] = d
		}
	}
	d.First, d.Last = timeset.Earlier(d.First, first), timeset.Later(d.Last, last)
	return d
}

func (l *Lineage) gap(format string, args ...any) {
	if text := fmt.Sprintf(format, args...); len(l.Gaps) < 100 && !slices.Contains(l.Gaps, text) {
		l.Gaps = append(l.Gaps, text)
	}
}

// result sorts what was found and cuts it to the bounds of an answer.
func (l *Lineage) result() OrgReach {
	if len(l.Credentials) > maxDetailed {
		l.gap("Only the first %d credentials are listed. The totals and containment cover all.", maxDetailed)
	}
	if len(l.deeds) == maxListed || len(l.origins) == maxListed {
		l.gap("Only %d addresses, topics and actions are listed. Ask about a shorter period.", maxListed)
	}
	if l.moments > maxTimeline {
		l.gap("The timeline leaves out %d records in its middle. The audit log has them.", l.moments-maxTimeline)
	}
	o := l.OrgReach
	o.Credentials = o.Credentials[:min(len(o.Credentials), maxDetailed)]
	slices.SortFunc(l.latest, func(a, b Moment) int { return a.Time.Compare(b.Time) })
	o.Timeline = append(o.Timeline, l.latest...)
	for k, d := range l.deeds {
		o.Credentials[k.credential].Did = append(o.Credentials[k.credential].Did, *d)
	}
	for k, x := range l.origins {
		o.Credentials[k.credential].Sources = append(o.Credentials[k.credential].Sources, *x)
	}
	for _, x := range o.Credentials {
		slices.SortFunc(x.Did, func(a, b Deed) int {
			return cmp.Or(cmp.Compare(a.Action, b.Action), cmp.Compare(a.What, b.What), cmp.Compare(a.Address, b.Address))
		})
		slices.SortFunc(x.Sources, func(a, b Origin) int { return cmp.Or(a.First.Compare(b.First), cmp.Compare(a.Address, b.Address)) })
	}
	return o
}
