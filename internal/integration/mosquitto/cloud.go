package mosquitto

import (
	"strings"

	"github.com/keepmq/keepmq/internal/base/safetext"
)

// A CloudRule is a rule of CloudMQTT: of type "topic" for one user, of type "pattern"
// for all.
type CloudRule struct {
	Type    string `json:"type"`
	Pattern string `json:"pattern"`
	Read    bool   `json:"read"`
	Write   bool   `json:"write"`
	User    string `json:"user"`
}

// FromCloud returns what CloudMQTT says of users, whose passwords it does not tell. Its
// brokers are Mosquitto: who has no rule may do nothing.
func FromCloud(names []string, rules []CloudRule) Import {
	var i Import
	seen := map[string]bool{}
	for _, name := range names {
		if why := checkName(name); why != "" {
			i.leave("user %q: %s", safetext.Ellipsis(name, maxQuoted), why)
		} else if !seen[name] {
			seen[name] = true
			i.Users = append(i.Users, User{Name: name})
		}
	}
	var lines strings.Builder
	for _, r := range rules {
		verb := map[[2]bool]string{{true, false}: "read", {false, true}: "write", {true, true}: "readwrite"}[[2]bool{r.Read, r.Write}]
		switch {
		case verb == "": // it allows nothing
		case strings.ContainsAny(r.Pattern+r.User, "\r\n") || strings.TrimSpace(r.Pattern) != r.Pattern || r.Pattern == "":
			i.leave("rule %q: it is not a topic", safetext.Ellipsis(r.Pattern, maxQuoted))
		case r.Type == "pattern":
			lines.WriteString("pattern " + verb + " " + r.Pattern + "\n")
		case r.Type == "topic" && r.User != "":
			lines.WriteString("user " + r.User + "\ntopic " + verb + " " + r.Pattern + "\n")
		default:
			i.leave("rule %q: it is neither for one user nor for all", safetext.Ellipsis(r.Pattern, maxQuoted))
		}
	}
	i.acl("the rules of the instance", lines.String())
	return i
}
