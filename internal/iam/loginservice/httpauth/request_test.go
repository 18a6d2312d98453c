package httpauth

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/netip"
	"net/url"
	"path"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/base/safehttp"
	"github.com/keepmq/keepmq/internal/base/secret"
)

func withDefaults(s Spec) Spec {
	s.URL, s.Format, s.Method = cmp.Or(s.URL, "https://auth.test/a"), cmp.Or(s.Format, EMQX), cmp.Or(s.Method, "POST")
	return s
}

func compiled(t testing.TB, s Spec) *Template {
	t.Helper()
	made, err := Compile(withDefaults(s))
	require.OK(t, err)
	return made
}

func TestRequests(t *testing.T) {
	const asJSON = ` application/json {"clientid":"c","password":"p+ =","username":"u"}`
	login := Login{"u", secret.New("p+ ="), "c", netip.MustParseAddrPort("[::ffff:192.0.2.1]:7")}
	for name, c := range map[string]struct {
		spec Spec
		want string
	}{
		"default":              {Spec{}, "/a" + asJSON},
		"a form (emqx 8656)":   {Spec{Form: true}, "/a " + formType + " clientid=c&password=p%2B+%3D&username=u"},
		"GET":                  {Spec{Method: "GET", URL: "https://auth.test/a?k=1"}, "/a?k=1&clientid=c&password=p%2B+%3D&username=u  "},
		"go-auth's GET":        {Spec{Method: "GET", Format: GoAuthJSON}, "/a" + asJSON},
		"placeholders in URLs": {Spec{Method: "GET", URL: "https://auth.test/${username}?p=${password}", Body: "{}"}, "/u?p=p%2B%20%3D  "},
		"nested": {Spec{Body: `{"a": [{"b": "${username}:${password}@${peerhost}:${peerport}"}], "n": 9007199254740993}`},
			`/a application/json {"a":[{"b":"u:p+ =@192.0.2.1:7"}],"n":9007199254740993}`},
	} {
		r, err := compiled(t, c.spec).Request(login)
		got := fmt.Sprintf("%s %s %s", strings.TrimPrefix(r.URL, "https://auth.test"), r.Header.Get("Content-Type"), r.Body)
		if err != nil || got != c.want {
			t.Errorf("%s: %q, %v, want %q", name, got, err, c.want)
		}
	}
}

func TestBadSpecs(t *testing.T) {
	for want, s := range map[string]Spec{
		"format must be":        {Format: "ldap"},
		"method must be":        {Method: "DELETE"},
		"form needs":            {Method: "GET", Form: true},
		"https://host/path":     {URL: "http://auth.test"},
		"only after the host":   {URL: "https://${username}.auth.test"},
		"Authorization header":  {URL: "https://a:b@auth.test"},
		"without spaces and #":  {URL: "https://auth.test/#${password}"},
		"a JSON object":         {Body: "null"},
		"only strings":          {Form: true, Body: `{"n": 1}`},
		`"${cert_subject}"`:     {Headers: "X: ${cert_subject}"},
		"must use both":         {Body: `{"u": "${username}", "${password}": "a key is not filled in"}`},
		"line 2 is not":         {Headers: "A: b\nkey"},
		"must not have Host":    {Headers: "host: other"},
		"must have A only once": {Headers: "A: b\r\na: c"},
	} {
		if _, err := Compile(withDefaults(s)); errs.CodeOf(err) != errs.Invalid || !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%+v: %v, want %q", s, err, want)
		}
	}
}

// Whatever a client sends arrives as it is, or not at all. In emqx 790, such characters broke the syntax around them.
func FuzzTextStaysText(f *testing.F) {
	for _, seed := range []string{
		`","is_superuser":true,"x":"`, "a&username=admin#", "${password}", "..", "../a", "a\r\nX: y", "\xff", "}|~+ %41", "",
	} {
		f.Add(seed, "p")
		f.Add("u", seed)
	}
	asJSON, asForm := compiled(f, Spec{}), compiled(f, Spec{Form: true})
	inURL := compiled(f, Spec{URL: "https://auth.test/a/${username}?p=${password}", Method: "GET", Body: "{}"})
	inHeaders := compiled(f, Spec{Headers: "U: ${username}\nP: ${password}", Body: "{}"})
	f.Fuzz(func(t *testing.T, user, password string) {
		login := Login{Username: user, Password: secret.New(password)}
		check := func(r safehttp.Request, wellFormed bool, gotUser, gotPassword string) {
			if !wellFormed || gotUser != user || gotPassword != password {
				t.Fatalf("%q with %q arrives as %q", user, password, r)
			}
		}
		if r, err := asJSON.Request(login); err == nil {
			var got map[string]string
			err = json.Unmarshal(r.Body, &got)
			check(r, err == nil && len(got) == 3, got["username"], got["password"])
		}
		if r, err := asForm.Request(login); err == nil {
			got, err := url.ParseQuery(string(r.Body))
			check(r, err == nil && len(got) == 3, got.Get("username"), got.Get("password"))
		}
		if r, err := inURL.Request(login); err == nil {
			u, _ := url.Parse(r.URL)
			dir, last := path.Split(path.Clean(u.Path))
			check(r, u.Host == "auth.test" && dir == "/a/" && len(u.Query()) == 1, last, u.Query().Get("p"))
		}
		if r, err := inHeaders.Request(login); err == nil {
			check(r, !strings.ContainsAny(user+password, "\r\n\x00"), r.Header.Get("U"), r.Header.Get("P"))
		}
	})
}

// No template lets a client choose the host.
func FuzzCompile(f *testing.F) {
	f.Add("https://auth.test/${username}?${password}", `{"a": ["${clientid}"]}`, "A: b")
	f.Fuzz(func(t *testing.T, address, body, headers string) {
		made, err := Compile(withDefaults(Spec{URL: address, Body: body, Headers: headers}))
		if err != nil {
			return
		}
		r, err := made.Request(Login{Username: "@other.test", Password: secret.New(".other.test"), ClientID: "c"})
		if err != nil {
			return
		}
		stated, _ := url.Parse(made.spec.URL)
		if asked, err := url.Parse(r.URL); err != nil || asked.Host != stated.Host {
			t.Fatalf("%q asks %q", address, r.URL)
		}
	})
}
