package users_test

import (
	"reflect"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/users"
)

func TestRuleLines(t *testing.T) {
	text := "allow write home/%u/#\n\n  allow   read  home/# \r\ndeny subscribe a b/c\nallow receive x"
	want := []records.Rule{{Action: "publish", Filter: "home/%u/#", Deny: false}, {Action: "subscribe", Filter: "home/#", Deny: false}, {Action: "receive", Filter: "home/#", Deny: false}, {Action: "subscribe", Filter: "a b/c", Deny: true}, {Action: "receive", Filter: "x", Deny: false}}
	rules, err := users.ParseRules(text)
	if err != nil || !reflect.DeepEqual(rules, want) {
		t.Fatalf("%v, %v", rules, err)
	}
	lines := users.RuleLines(rules)
	if strings.Join(lines, "|") != "allow write home/%u/#|allow read home/#|deny subscribe a b/c|allow receive x" {
		t.Errorf("lines %q", lines)
	}
	if again, err := users.ParseRules(strings.Join(lines, "\n")); err != nil || !reflect.DeepEqual(again, want) {
		t.Errorf("read again: %v, %v", again, err)
	}
	_, err = users.ParseRules("allow write a\nlet write a\nallow\nallow eat a\nallow read a/#/b")
	for _, line := range []string{"line 2", "line 3", "rule 4", "rule 5"} {
		if errs.CodeOf(err) != errs.Invalid || !strings.Contains(errs.Message(err), line) {
			t.Errorf("%s is not named: %v", line, err)
		}
	}
}
