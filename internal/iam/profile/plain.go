package profile

import (
	"errors"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
)

// plain gives spec the rights of id on the organisation's own topics: those of the rules
// of a user, everything to who acts for the organisation itself.
func plain(spec *auth.Spec, id Identity) error {
	spec.Retain = true
	switch p := id.Ref.Principal; p.Kind {
	case auth.User:
		if id.Role != "" {
			return errs.E(errs.Denied, "this user has a role in Hemtjänst, which is turned off")
		}
		rules, err := expand(id.withoutSharedShadows(), p.ID)
		shadows, guarded := id.shadows(id.OwnDevices...)
		spec.Rules, spec.Guarded = append(shadows, id.confineUser(rules)...), guarded
		return err
	case auth.External:
		if id.OfLoginService {
			return loginClient(spec, id)
		}
		rules, err := id.expandForToken(id.Rules)
		spec.Rules = rules
		return err
	case auth.Device, auth.Gateway:
		var b builder
		err := mappedDevice(spec, id, &b)
		spec.Rules, spec.Guarded = b.rules, b.guarded
		return errors.Join(err, b.err)
	case auth.Application, auth.Person, auth.System:
		spec.Rules = id.everything()
		return nil
	default:
		return errs.E(errs.Denied, "a %v cannot connect to this organisation", p.Kind)
	}
}

// loginClient gives spec the rights of a login service's client. They are those of a user, except that
// %c in its own rules stands for any client identifier, as the service expects.
func loginClient(spec *auth.Spec, id Identity) error {
	name := id.Ref.Principal.UserName()
	own, err := expand(Identity{Ref: id.Ref, Rules: id.Rules, AnyClient: true}, name)
	if err != nil {
		return err
	}
	id.Rules = nil
	shared, err := expand(id, name)
	if err != nil {
		return err
	}
	shadows, guarded := id.shadows(id.OwnDevices...)
	spec.Rules, spec.Guarded = append(shadows, id.confineUser(append(shared, own...))...), guarded
	return nil
}

// expand puts the user's name and the client identifier in place of %u and %c.
// The rules of the organisation come first, so that the user's own decide.
//
// Both are chosen by people who may wish to reach more than is meant for them.
// One that would become more than a part of a level cannot be put in, nor can a
// client identifier that does not belong to the user, unless the organisation accepts any:
// then a rule that allows is left out.
// Leaving out one that denies would allow more, so then nothing is
// granted.
func expand(id Identity, user string) ([]auth.Rule, error) {
	client := id.Ref.Client
	if !id.AnyClient && !slices.Contains(id.Clients, client) {
		client = ""
	}
	rules := slices.Concat(id.Patterns, id.Rules)
	all := make([]auth.Rule, 0, len(rules))
	for _, r := range rules {
		f, ok := fill(r.Filter, user, client)
		switch {
		case ok:
			all = append(all, auth.Rule{Action: r.Action, Filter: f, Deny: r.Deny, Exact: r.Exact})
		case r.Deny:
			return nil, errs.E(errs.Denied, "the rules of this user cannot be applied to this user name and client id: use a client id of the user, without + # / %% and $")
		}
	}
	return all, nil
}

// fill returns f with its templates filled in, and whether that is safe.
func fill(f topic.Filter, user, client string) (topic.Filter, bool) {
	s := f.String()
	if !strings.Contains(s, "%u") && !strings.Contains(s, "%c") {
		return f, true
	}
	if strings.Contains(s, "%u") && !Harmless(user) || strings.Contains(s, "%c") && !Harmless(client) {
		return topic.Filter{}, false
	}
	// In one pass, so that nothing that was put in is read as a template.
	f, err := topic.ParseFilter(strings.NewReplacer("%u", user, "%c", client).Replace(s))
	return f, err == nil
}

// Harmless reports whether s can be a part of a level and no more. A "$" could
// become the first character of a topic, of which wildcards keep clear.
func Harmless(s string) bool { return s != "" && !strings.ContainsAny(s, "+#/%$\x00") }

// ForAnyClient returns rules that cover what rules allow with any client identifier: a
// level with %c becomes a wildcard, and what is denied for one identifier only is left out.
func ForAnyClient(rules []auth.Rule) []auth.Rule {
	var all []auth.Rule
	for _, r := range rules {
		if r.Deny && strings.Contains(r.Filter.String(), "%c") {
			continue
		}
		levels := strings.Split(r.Filter.String(), "/")
		for i, level := range levels {
			if strings.Contains(level, "%c") {
				levels[i] = "+"
			}
		}
		if f, err := topic.ParseFilter(strings.Join(levels, "/")); err == nil {
			r.Filter = f
		}
		all = append(all, r)
	}
	return all
}
