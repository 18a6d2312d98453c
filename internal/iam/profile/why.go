package profile

import (
	"fmt"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/base/nameset"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
)

// Why says where the rule of a decision of id's grant comes from, for a person who asks why
// something is allowed or refused.
func Why(org Settings, id Identity, asked string, d auth.Decision) string {
	p, r := id.Ref.Principal, d.Rule
	switch mapped := whyMapped(id, r); {
	case d.ByDevice:
		return "its rights to the device that this topic belongs to"
	case mapped != "":
		return mapped
	case p.Kind == auth.User && id.IsBackend() && slices.Contains(noShadows, r) && !slices.Contains(id.Rules, r):
		return "the limit of a backend, which reaches shadows by its own rules only"
	case id.OfLoginService:
		return whyPlain(id, r, p.UserName()) + "; the login service's acl may decide otherwise"
	case p.Kind == auth.External:
		issuer, _, _ := strings.Cut(p.ID, ":")
		return "the rules of the issuer " + issuer + "; a token's claims may allow less"
	case p.Kind == auth.User && id.Role == "":
		return whyPlain(id, r, p.ID)
	case id.isDevice() && !id.standardTopics(org).Has(asked):
		_, device := p.TypeAndID()
		return whyPlain(id, r, device)
	case p.Kind == auth.User:
		return fmt.Sprintf("the role %q of the user", id.Role)
	case p.Kind == auth.Anonymous:
		return "what anonymous clients may do in this organisation"
	case p.Kind == auth.Device:
		return "what every device may do, with its own topics only"
	case p.Kind == auth.Gateway:
		return whyGateway(id, r.Filter)
	}
	return "the rights " + whyRights(r) + " of " + whose(id, r)
}

// whose says from which side somebody has the rights behind a rule.
func whose(id Identity, r auth.Rule) string {
	typ, dev, one := DeviceIn(r.Filter.String())
	for _, x := range id.Parts {
		var b builder
		// Only the rules for this device need to be written out.
		reached := one && x.Devices.Has(typ+":"+dev)
		x.Devices = nameset.Union{nameset.Of(typ + ":" + dev)}
		if r.Filter.String() == "#" && !x.Rights.Limited || auth.IsAWS(r.Filter.String()) {
			b.rules = Identity{Ref: id.Ref, Parts: []Part{x}}.everything()
		} else if x.Rights.Limited && one && !reached || onePart(&b, x) != nil {
			continue
		}
		rules := auth.Spec{Rules: b.rules, PerDevice: b.perDevice}.Expanded().Rules
		if x.From != "" && slices.ContainsFunc(rules, func(o auth.Rule) bool { return o.Action == r.Action && o.Filter.String() == r.Filter.String() }) {
			return x.From
		}
	}
	return "its role"
}

// whyPlain finds the rule that a rule of a plain user's grant was made of.
func whyPlain(id Identity, r auth.Rule, user string) string {
	client := id.Ref.Client
	from := func(rules []auth.Rule) int {
		for i := len(rules) - 1; i >= 0; i-- {
			f, ok := fill(rules[i].Filter, user, client)
			// On the standard topics, a grant has only a part of a rule.
			same := ok && (f == r.Filter || strings.HasPrefix(r.Filter.String(), "iot-2/") && f.Covers(r.Filter))
			if same && rules[i].ActionName() == r.ActionName() && rules[i].Deny == r.Deny {
				return i
			}
		}
		return -1
	}
	if i := from(id.Rules); i >= 0 {
		return fmt.Sprintf("rule %d of the user: %s", i+1, written(id.Rules[i]))
	}
	if i := from(id.Patterns); i >= 0 {
		return fmt.Sprintf("rule %d for every user of the organisation: %s", i+1, written(id.Patterns[i]))
	}
	return "a rule"
}

// written writes a rule as people write it.
func written(r auth.Rule) string {
	verdict := "allow "
	if r.Deny {
		verdict = "deny "
	}
	return verdict + r.ActionName() + " " + r.Filter.String()
}

func whyGateway(id Identity, f topic.Filter) string {
	typ, dev, ok := DeviceIn(f.String())
	switch {
	case !ok:
		return "what every gateway may do"
	case typ+":"+dev == id.Ref.Principal.ID:
		return "what a gateway may do for itself"
	}
	return fmt.Sprintf("what a gateway may do for the device %s:%s attached to it", typ, dev)
}

// whyRights names the permissions behind a rule of an application or a person.
func whyRights(r auth.Rule) string {
	verb := "receive"
	if r.Action == auth.Publish {
		verb = "publish"
	}
	s := r.Filter.String()
	switch {
	case auth.IsSys(s):
		return "monitor:receive and limit:read"
	case strings.Contains(s, "/cmd/"):
		return "command:" + verb
	case strings.HasSuffix(s, "/mon"):
		return "monitor:receive"
	case r.Action == auth.Publish && strings.HasPrefix(s, "$aws/things/"):
		return "event:receive and command:receive, with device:manage for a change,"
	case s == "#" || auth.IsAWS(s):
		return "event:" + verb + " and command:" + verb
	}
	return "event:" + verb
}
