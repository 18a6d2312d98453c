package auth

import (
	"strings"

	"github.com/keepmq/keepmq/internal/mqtt/topic"
)

// A Common is what the grants of many clients have in common that do the same, each on
// topics of its own, as devices do. There is one of it, and not one for each client.
//
// The first level of their topics is a root, as in "iot-2/". What follows says whose the
// topic is: the client's Spec has it, and the client itself leaves it out.
type Common struct {
	roots   []string
	rules   *ruleSets
	guarded []topic.Filter
}

// NewCommon returns a Common, whose rules have a wildcard for each level that says whose
// the topic is. They hold for each client in its own topics only.
func NewCommon(roots []string, rules []Rule, guarded []topic.Filter) *Common {
	return &Common{roots: roots, rules: newRuleSets(rules), guarded: guarded}
}

// An own part is that of a client with a Common.
type own struct {
	common *Common
	part   string // ends with "/", and so is not the beginning of another's; "/": there is none
}

func (c *Common) own(part string) own {
	return own{c, strings.TrimSuffix(part, "/") + "/"}
}

// has reports whether a topic or filter of the organisation is one of the client's own.
func (o own) has(s string) bool {
	root, rest := o.split(s)
	return root != "" && o.part != "/" && (strings.HasPrefix(rest, o.part) || rest == o.part[:len(o.part)-1])
}

// split cuts the root off a topic or filter. There may be none.
func (o own) split(s string) (root, rest string) {
	for _, r := range o.common.roots {
		if strings.HasPrefix(s, r) {
			return r, s[len(r):]
		}
	}
	return "", s
}

// put puts the client's part into what the client says.
func (o own) put(s string) string {
	if root, rest := o.split(s); root != "" {
		return root + o.part + rest
	}
	return s
}

// leave leaves the client's part out of what the organisation says.
func (o own) leave(s string) string {
	root, rest := o.split(s)
	if rest, ok := strings.CutPrefix(rest, o.part); ok && root != "" {
		return root + rest
	}
	return s
}

// specific returns a common rule as it holds for this client.
func (o own) specific(r Rule) Rule {
	root, rest := o.split(r.Filter.String())
	if root == "" {
		return r
	}
	for range strings.Count(o.part, "/") {
		_, rest, _ = strings.Cut(rest, "/")
	}
	if f, err := topic.ParseFilter(root + o.part + rest); err == nil {
		r.Filter = f
	}
	return r
}
