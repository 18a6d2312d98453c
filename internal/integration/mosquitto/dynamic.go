package mosquitto

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/base/safetext"
)

// dynamicFile is the state of the dynamic security plugin, as far as it concerns us.
type dynamicFile struct {
	Default struct {
		Send      bool `json:"publishClientSend"`
		Receive   bool `json:"publishClientReceive"`
		Subscribe bool `json:"subscribe"`
	} `json:"defaultACLAccess"`
	Clients []struct {
		Name       string    `json:"username"`
		Client     string    `json:"clientid"`
		Password   string    `json:"password"`
		Encoded    string    `json:"encoded_password"` // since 2.1, in place of password, salt and iterations
		Salt       string    `json:"salt"`
		Iterations int       `json:"iterations"`
		Disabled   bool      `json:"disabled"`
		Roles      []hasRole `json:"roles"`
	} `json:"clients"`
	Groups []struct {
		Name    string    `json:"groupname"`
		Roles   []hasRole `json:"roles"`
		Clients []struct {
			Name     string `json:"username"`
			Priority *int   `json:"priority"`
		} `json:"clients"`
	} `json:"groups"`
	Roles     []role `json:"roles"`
	Anonymous string `json:"anonymousGroup"`
}

type hasRole struct {
	Name     string `json:"rolename"`
	Priority *int   `json:"priority"`
}

type role struct {
	Name      string  `json:"rolename"`
	ACLs      []entry `json:"acls"`
	Wildcards *bool   `json:"allowwildcardsubs"` // false: from here on nobody subscribes with + or #
}

type entry struct {
	Type     string `json:"acltype"`
	Topic    string `json:"topic"`
	Priority int    `json:"priority"`
	Allow    bool   `json:"allow"`
}

// dynamic reads the state of the dynamic security plugin.
func dynamic(file, text string) (Import, error) {
	var f dynamicFile
	if err := json.Unmarshal([]byte(text), &f); err != nil {
		if syntax := new(json.SyntaxError); errors.As(err, &syntax) {
			file = place{file, 1 + strings.Count(text[:syntax.Offset], "\n")}.String()
		}
		return Import{}, fmt.Errorf("%s: %w", file, err)
	}
	i := Import{Rules: []Rule{{"publish", "#", !f.Default.Send}, {"receive", "#", !f.Default.Receive}, {"subscribe", "#", !f.Default.Subscribe}}}
	if f.Anonymous != "" {
		i.leave("group %q applies to anonymous clients, which KeepMQ refuses", safetext.Ellipsis(f.Anonymous, maxQuoted))
	}
	roles := map[string]role{}
	for _, r := range f.Roles {
		r.ACLs = first(r.ACLs, func(e entry) (int, string) { return e.Priority, "" })
		// Exact filters are looked up before any pattern, whatever their priority.
		slices.SortStableFunc(r.ACLs, func(a, b entry) int { return a.pattern() - b.pattern() })
		roles[r.Name] = r
	}
	seen, line := map[string]bool{}, userLines(text)
	for _, c := range f.Clients {
		u := User{Name: c.Name, Hash: cmp.Or(c.Encoded, fmt.Sprintf("$7$%d$%s$%s", c.Iterations, c.Salt, c.Password))}
		at := place{file, max(line[c.Name], 1)}
		if why := checkName(c.Name); why != "" {
			i.leaveAt(at, "user %q: %s", safetext.Ellipsis(c.Name, maxQuoted), why)
			continue
		}
		if c.Password+c.Encoded == "" || seen[c.Name] {
			i.leaveAt(at, "user %q: it has no password, or appears twice", c.Name)
			continue
		}
		seen[c.Name] = true
		if c.Disabled {
			i.leaveAt(at, "user %q: it is disabled", c.Name)
			continue
		}
		why := ""
		if u.Rules, why = dynamicRules(f.order(c.Name, c.Roles), roles, f.Default.Subscribe); why != "" {
			i.leaveAt(at, "user %q: %s", c.Name, why)
			continue
		}
		if c.Client != "" {
			i.leaveAt(at, "user %q: it had to use the client id %q, and may use any here", c.Name, safetext.Ellipsis(c.Client, maxQuoted))
		}
		i.Users = append(i.Users, u)
	}
	return i, nil
}

var usernameField = regexp.MustCompile(`"username"\s*:\s*"([^"]*)"`)

// userLines returns the line where each user is first named. It is for messages only.
func userLines(text string) map[string]int {
	found := map[string]int{}
	for n, line := range lines(text) {
		for _, m := range usernameField.FindAllStringSubmatch(line, -1) {
			found[m[1]] = cmp.Or(found[m[1]], n)
		}
	}
	return found
}

func (e entry) pattern() int {
	if e.Type == "subscribeLiteral" {
		return 0
	}
	return 1
}

// first sorts by falling priority, and then by name. What is first decides.
func first[T any](all []T, rank func(T) (priority int, name string)) []T {
	all = slices.Clone(all)
	slices.SortStableFunc(all, func(a, b T) int {
		m, x := rank(a)
		n, y := rank(b)
		return cmp.Or(cmp.Compare(n, m), cmp.Compare(x, y))
	})
	return all
}

// priorityOf is for roles and groups: those without one come after those with 0.
func priorityOf(p *int) int {
	if p == nil {
		return -1
	}
	return *p
}

// order returns the roles of a client as they are asked: its own, then those of its
// groups.
func (f dynamicFile) order(name string, own []hasRole) []string {
	type member struct {
		name     string
		roles    []hasRole
		priority int
	}
	var groups []member
	for _, g := range f.Groups {
		for _, c := range g.Clients {
			if c.Name == name {
				groups = append(groups, member{g.Name, g.Roles, priorityOf(c.Priority)})
			}
		}
	}
	var all []string
	for _, m := range append([]member{{roles: own}}, first(groups, func(m member) (int, string) { return m.priority, m.name })...) {
		for _, r := range first(m.roles, func(r hasRole) (int, string) { return priorityOf(r.Priority), r.Name }) {
			all = append(all, r.Name)
		}
	}
	return all
}

var dynamicActions = map[string]string{"publishClientSend": "publish", "publishClientReceive": "receive", "subscribeLiteral": "subscribe", "subscribePattern": "subscribe"}

// dynamicRules returns the rules of roles in our order, in which the last decides, or why
// they cannot be here. open says that who has no rule for it may subscribe.
func dynamicRules(names []string, roles map[string]role, open bool) (rules []Rule, why string) {
	exact := "" // the role from which on nobody subscribes with + or #
	for _, name := range names {
		if w := roles[name].Wildcards; w != nil && !*w {
			exact = name
		}
		for _, e := range roles[name].ACLs {
			action, ok := dynamicActions[e.Type]
			if !ok && strings.HasPrefix(e.Type, "unsubscribe") {
				continue // everybody may
			}
			if !ok {
				return nil, fmt.Sprintf("role %q has an entry of the unknown type %q", safetext.Ellipsis(name, maxQuoted), safetext.Ellipsis(e.Type, maxQuoted))
			}
			if why := checkFilter(e.Topic, false); why != "" {
				return nil, fmt.Sprintf("role %q, %q: %s", safetext.Ellipsis(name, maxQuoted), safetext.Ellipsis(e.Topic, maxQuoted), why)
			}
			if !e.Allow && e.Type == "subscribeLiteral" && strings.ContainsAny(e.Topic, "+#") {
				return nil, fmt.Sprintf("role %q denies subscribing to exactly %q, which KeepMQ cannot express", safetext.Ellipsis(name, maxQuoted), safetext.Ellipsis(e.Topic, maxQuoted))
			}
			rules = append(rules, Rule{action, e.Topic, !e.Allow})
			open = open || exact != "" && action == "subscribe" && e.Allow && strings.ContainsAny(e.Topic, "+#")
		}
	}
	if exact != "" && open {
		return nil, fmt.Sprintf("role %q forbids subscribing with + and #, which KeepMQ cannot express", safetext.Ellipsis(exact, maxQuoted))
	}
	if len(rules) > maxRules {
		return nil, fmt.Sprintf("it has more than %d rules", maxRules)
	}
	slices.Reverse(rules)
	return rules, ""
}
