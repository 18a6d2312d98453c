package users

import (
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/records"
)

// ParseRules reads rules as people write them, one a line: "allow" or "deny"; "publish",
// "subscribe", "receive", "write", which is publish, or "read", which is the other two; and
// a topic filter.
func ParseRules(text string) ([]records.Rule, error) {
	var rules []records.Rule
	var bad iam.Mistakes
	n := 0
	for line := range strings.Lines(text) {
		n++
		line = strings.TrimSpace(line)
		if line == "" {
			continue
		}
		verdict, rest, _ := strings.Cut(line, " ")
		action, filter, ok := strings.Cut(strings.TrimSpace(rest), " ")
		if !ok || verdict != "allow" && verdict != "deny" {
			bad.Add(errs.E(errs.Invalid, `line %d: must be "allow" or "deny", what, and a topic filter, as in "allow read home/#"`, n))
			continue
		}
		actions := []string{action}
		switch action {
		case "read":
			actions = []string{"subscribe", "receive"}
		case "write":
			actions = []string{"publish"}
		}
		for _, x := range actions {
			r := records.Rule{Action: x, Filter: strings.TrimSpace(filter), Deny: verdict == "deny"}
			_, err := r.Parse(n)
			if bad.Add(err); err != nil {
				break
			}
			rules = append(rules, r)
		}
	}
	return rules, bad.Err()
}

// RuleLines writes rules so that ParseRules reads the same.
func RuleLines(rules []records.Rule) []string {
	var lines []string
	for i := 0; i < len(rules); i++ {
		r := rules[i]
		verdict, action := "allow ", r.Action
		if r.Deny {
			verdict = "deny "
		}
		switch {
		case action == "publish":
			action = "write"
		case action == "subscribe" && i+1 < len(rules) && rules[i+1] == (records.Rule{Action: "receive", Filter: r.Filter, Deny: r.Deny}):
			action = "read"
			i++
		}
		lines = append(lines, verdict+action+" "+r.Filter)
	}
	return lines
}
