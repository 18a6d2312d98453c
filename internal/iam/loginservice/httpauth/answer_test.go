package httpauth

import (
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/safehttp"
	"github.com/keepmq/keepmq/internal/iam/users"
)

var now = time.Unix(1_800_000_000, 0)

func TestAnswers(t *testing.T) {
	const allow = `{"result": "allow"}`
	for _, c := range []struct {
		format     string
		status     int
		body, want string
	}{
		{EMQX, 200, allow, "allowed"}, // and no superuser by status alone (emqx-auth-http 15)
		{EMQX, 204, "", "allowed"},
		{EMQX, 200, `{"result": "deny", "is_superuser": true}`, "denied"},
		{EMQX, 200, `{"result": "ignore"}`, "denied"},
		{EMQX, 401, allow, "denied"}, // emqx 2939
		{EMQX, 404, "", "doubt"},     // emqx 4994
		{EMQX, 429, "", "doubt"},
		{EMQX, 423, "", "denied"},
		{GoAuthStatus, 409, "", "denied"},
		{EMQX, 500, allow, "doubt"},
		{EMQX, 302, allow, "doubt"},
		{EMQX, 201, allow, "doubt"},
		{EMQX, 200, "", "doubt"},
		{EMQX, 200, `{"result": ["allow"]}`, "doubt"},
		{EMQX, 200, `{"result": "allow", "is_superuser": true}`, "superuser"},
		{EMQX, 200, `{"result": "allow", "is_superuser": 1}`, "superuser"},
		{EMQX, 200, `{"result": "allow", "is_superuser": "false", "acl": null}`, "allowed"},
		{EMQX, 200, `result=allow&is_superuser=true`, "superuser"},
		{EMQX, 200, `{"result": "allow", "expire_at": 1800000001}`, "allowed"},
		{EMQX, 200, `{"result": "allow", "expire_at": 0}`, "denied"},
		{EMQX, 200, `{"result": "allow", "expire_at": 1800000001000}`, "doubt"},
		{EMQX, 200, `{"result": "allow", "expire_at": "1800000001"}`, "doubt"},
		{GoAuthStatus, 201, "welcome", "allowed"},
		{GoAuthStatus, 403, "", "denied"},
		{GoAuthStatus, 503, "", "doubt"}, // mosquitto-go-auth 120
		{GoAuthStatus, 200, `{"ok": false}`, "doubt"},
		{GoAuthJSON, 200, `{"Ok": true, "Error": ""}`, "allowed"},
		{GoAuthJSON, 200, `{"ok": false}`, "denied"},
		{GoAuthJSON, 200, `{"error": "no"}`, "denied"},
		{GoAuthJSON, 200, `{"ok": "true"}`, "doubt"},
		{GoAuthText, 200, "ok", "allowed"},
		{GoAuthText, 200, "ok, but no", "denied"},
	} {
		answer := safehttp.Answer{Status: c.status, Body: []byte(c.body)}
		if strings.HasPrefix(c.body, "result=") {
			answer.Header = http.Header{"Content-Type": {formType + "; charset=utf-8"}}
		}
		v, err := compiled(t, Spec{Format: c.format}).Read(answer, now)
		got := "denied"
		switch {
		case v.Superuser:
			got = "superuser"
		case v.Allowed:
			got = "allowed"
		case err != nil:
			got = "doubt"
		}
		if got != c.want {
			t.Errorf("%+v: %s, %v", c, got, err)
		}
	}
}

func TestStatedRefusals(t *testing.T) {
	const allow = `{"result": "allow"}`
	for _, c := range []struct {
		refusals   string
		status     int
		body, want string
	}{
		{"404", 404, "", "denied"},
		{"404", 500, "", "add 500 to its refusals"},
		{" 404,5XX ", 503, allow, "denied"},
		{"302", 302, "", "denied"},
		{"200", 200, "no such user", "denied"},
		{"200", 200, allow, "allowed"},
		{"2xx", 200, `{"result": "allow", "expire_at": "soon"}`, "expire_at must be"}, // a yes that cannot be used is no wrong password
		{"", 200, "no such user", "add 200 to its refusals"},
	} {
		v, err := compiled(t, Spec{Format: EMQX, Refusals: c.refusals}).Read(safehttp.Answer{Status: c.status, Body: []byte(c.body)}, now)
		got := "denied"
		if v.Allowed {
			got = "allowed"
		}
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, c.want) {
			t.Errorf("%+v: %s", c, got)
		}
	}
	for _, bad := range []string{"40", "100", "600", "4x4", "404-410", "all", strings.Repeat("404,", 60)} {
		_, err := Compile(Spec{URL: "https://auth.example.com", Format: EMQX, Method: http.MethodPost, Refusals: bad})
		if err == nil || !strings.Contains(err.Error(), "refusals must be") {
			t.Errorf("%q: %v", bad, err)
		}
	}
}

func entry(permission, action, filter, more string) string {
	return fmt.Sprintf(`{"permission": %q, "action": %q, "topic": %q %s}`, permission, action, filter, more)
}

func withACL(acl string) safehttp.Answer {
	if !strings.HasPrefix(acl, `{"pub"`) {
		acl = "[" + acl + "]"
	}
	return safehttp.Answer{Status: 200, Body: []byte(`{"result": "allow", "client_attrs": {"site": "north", "wild": "#"}, "acl": ` + acl + `}`)}
}

// aclCases have the rules, the notes or the error that an acl gives, as a regular expression.
var aclCases = [][2]string{
	{"", "^$"},
	{entry("deny", "pub", "a/b", "") + "," + entry("allow", "publish", "a/#", ""), "^allow write a/#;deny write a/b$"},
	{entry("allow", "all", "${client_attrs.site}/${username}", ""), "^allow write north/%u;allow read north/%u$"},
	{`{"permission": "allow", "action": "sub", "topics": ["a", "${clientid}"], "id": 7}`, "^allow read %c;allow read a$"},
	{entry("allow", "pub", "a", `, "qos": [2, 1, 0], "retain": "all"`), "^allow write a$"},
	{entry("allow", "sub", "a", `, "qos": "0,1,2", "retain": false`), "^allow read a$"},
	{entry("allow", "all", "eq a/#", ""), "^allow read a/#$"},
	{entry("allow", "pub", "eq ${username}", ""), `^allow write \${username}$`},
	{`{"pub": ["a"], "sub": ["b"]}`, "deny write #;deny read #;allow read b;allow write a$"},

	{entry("allow", "pub", "a", `, "qos": [1]`), "^acl entry 1 is left out.*qos$"},
	{entry("allow", "pub", "a", `, "retain": false`), "^acl entry 1 is left out.*retain$"},
	{entry("allow", "pub", "a", `, "ipaddr": "192.0.2.1"`), "^acl entry 1 is left out.*ipaddr$"},
	{entry("allow", "pub", "${client_attrs.wild}", ""), "^acl entry 1 is left out"},
	{entry("allow", "pub", "100%c", ""), "^acl entry 1 is left out"},
	{entry("deny", "pub", "a", `, "retain": true`), "^deny write a;acl entry 1 denies all"},
	{entry("deny", "sub", "eq #", ""), "^deny subscribe-exactly #$"},
	{entry("deny", "all", "eq a/+", `, "qos": 1`), `^deny subscribe-exactly a/\+;acl entry 1 denies all`},

	{entry("deny", "pub", "${cert_common_name}", ""), "^error.*placeholder"},
	{entry("deny", "pub", "a/#/b", ""), "^error.*topic filter"},
	{entry("Deny", "pub", "a", ""), "^error.*permission"},
	{entry("deny", "read", "a", ""), "^error.*action"},
	{`{"permission": "deny", "action": "all"}`, "^error.*topic must"},
	{strings.Repeat(entry("allow", "pub", "a", "")+",", 100) + entry("deny", "all", "#", ""), "^error.*100 topics"},
}

func TestACL(t *testing.T) {
	for _, c := range aclCases {
		v, err := compiled(t, Spec{}).Read(withACL(c[0]), now)
		got := strings.Join(append(users.RuleLines(v.ACL.Rules()), v.Notes...), ";")
		if err != nil {
			got = "error: " + err.Error()
		}
		if !regexp.MustCompile(c[1]).MatchString(got) {
			t.Errorf("%.200s gives %q, want %s", c[0], got, c[1])
		}
	}
}

// Every answer gives an error, a denial, or rules that a Ref can carry.
func FuzzRead(f *testing.F) {
	for _, c := range aclCases {
		f.Add(withACL(c[0]).Body)
	}
	all := []*Template{compiled(f, Spec{}), compiled(f, Spec{Format: GoAuthJSON}), compiled(f, Spec{Format: GoAuthStatus})}
	f.Fuzz(func(t *testing.T, body []byte) {
		for _, format := range all {
			v, err := format.Read(safehttp.Answer{Status: 200, Body: body}, now)
			if err != nil && v.Allowed {
				t.Fatalf("allowed despite %v", err)
			}
			if rules, err := DecodeRules(v.ACL.Encode()); err != nil || len(rules) != len(v.ACL.Rules()) {
				t.Fatalf("%v comes back as %v, %v", v.ACL, rules, err)
			}
		}
	})
}
